/**
 * Exports what differs by operating system: process identity, memory and flushing. Start here to support another
 * operating system.
 */
export { flushFile, flushFolder, flushFolderSync, setSqliteFlush } from './flush.js';
export { hostMemoryBytes, processMemoryBytes } from './memory.js';
export { NICENESS } from './niceness.js';
export {
  hasProcessEnded,
  isProcessAlive,
  type ProcessFacts,
  type ProcessIdentity,
  processMark,
  processTable,
  readProcess,
} from './processes.js';

/** Exports code that only reelhost's own executors share. These exports are not a public API, and may change. */
export { ENGINE_PHRASES } from './core/engine-phrases.js';
export { runExecutor } from './executor-shell.js';
export { type KeptSource, keepSource, startKeptThread } from './kept-code.js';
export { wasKilledForHostMemory } from './process/resource-errors.js';
export { ScriptPool } from './process/script-pool.js';
export { familyOf, INSTALLERS, sandboxAdvice } from './sandbox/advice.js';
export * from './sandbox/bubblewrap.js';
export * from './sandbox/call-filter.js';
export * from './sandbox/call-numbers.js';
export { SLOW_PROBE_TIMEOUT_MS } from './sandbox/probe-limit.js';
export { SANDBOX_FDS } from './sandbox/sandbox-link.js';
export * from './sandbox/system-paths.js';
export { unpin } from './session/unpin.js';
export { readWhole, writeWhole } from './session/whole-file.js';
export { probeWrite, WRITE_PROBE_BYTES } from './session/write-probe.js';

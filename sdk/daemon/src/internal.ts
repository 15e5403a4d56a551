/** Exports what only reelhost's own packages share. The compatibility promise excludes this entry. */

export {
  awakeClock,
  fileErrorMessage,
  fullDiskCode,
  isInterruptedStep,
  MAX_DISK_WAIT_MS,
  OFFERS_TASK,
  shellWord,
  TASK_OP_PREFIX,
} from '@reelhost/protocol/internal';
export { chunkParentOf, commandKey, hasReachableChunks } from './contracts/chunk-notes.js';
export * from './contracts/command-order.js';
export * from './contracts/fault-retry.js';
export * from './contracts/gateway-contact.js';
export * from './contracts/gateway-outage.js';
export * from './contracts/job-placeholders.js';
export { LOGIN_SOCKET_VARIABLE, socketBeside } from './contracts/login-socket.js';
export { NO_JOB_MARKER } from './contracts/no-job-marker.js';
export * from './contracts/offers.js';
export * from './contracts/order-claims.js';
export * from './contracts/output-marks.js';
export { pathArrayOf } from './contracts/path-array.js';
export { pauseEndIn } from './contracts/pause-end.js';
export * from './contracts/pins.js';
export { RetentionClock } from './contracts/retention-clock.js';
export { passedVariables } from './contracts/run-variables.js';
export * from './contracts/senders.js';
export { SOURCE_CONTENT, SourceCacheFolder, STALLED_SOURCE_MS, UNFINISHED_SOURCE } from './contracts/source-cache.js';
export { PIN_FOLDER_SUFFIX, pinFolderOf, stateDirOf } from './contracts/state-dir.js';
export * from './contracts/task-process.js';
export * from './contracts/task-sandbox.js';
export { abandonWorkFolder } from './contracts/work-folders.js';
export * from './fs/attributes.js';
export * from './fs/backups.js';
export { isSocketBorrowed, markSocketBorrowed, reclaimSocket } from './fs/borrowed-socket.js';
export * from './fs/disk-errors.js';
export { answersSoon, waitForDisks } from './fs/disk-wait.js';
export { appendDurably, makeFolder } from './fs/durable-names.js';
export { isSetAside, replaceFile } from './fs/file-replacement.js';
export { isPlaylist } from './fs/playlist-file.js';
export { flushFileSystems, flushTree, type IsChanged, watchChanges } from './fs/program-output.js';
export { haveSameBytes } from './fs/same-bytes.js';
export { checkSettingsSize, readFailureOf, readOwnedSettings, readSettingsFile } from './fs/settings-file.js';
export { claimPrivateFolder, hasSpace, lastingSocketFolder, scratchFolder } from './fs/temporary-folder.js';
export { walkOwnTree } from './fs/tree-walk.js';
export { temporaryName } from './fs/whole-file.js';
export {
  type GapReason,
  type OutputStream,
  outputDirOf,
  outputRemovedAt,
  pathOf,
  piecesIn,
  REMOVED,
  removePiece,
} from './output/pieces.js';
export { writeReadPosition } from './output/read-position.js';
export { LineTail, type OutputPart, OutputReader, readOutput } from './output/reader.js';
export { freeUnreplayable, isUnreplayable } from './output/unreplayable.js';
export { readJobWarnings, WARNING_OPENINGS, writeJobWarnings } from './output/warnings.js';
export { OutputWriter } from './output/writer.js';
export { bootId, isEarlierBoot } from './platform/boot.js';
export { isInAnySleep, isInDiskSleep, ownThreadId } from './platform/disk-sleep.js';
export { diskSpace, diskSpaceSync, settleDisk } from './platform/disk-space.js';
export { processesWithVariable } from './platform/environments.js';
export { runScript } from './platform/fixed-script.js';
export { flushFile, flushFolder, ignoreNotFlushable } from './platform/flush.js';
export { describeExcess, MemoryGauge } from './platform/memory-gauge.js';
export { liesOnMount, listMounts } from './platform/mounts.js';
export { NICE, niced } from './platform/nice.js';
export { lookUpPeer, peerLookupProblem } from './platform/peer-user.js';
export { isOtherPidNamespace, pidNamespace } from './platform/pid-namespace.js';
export { walkProcessTree } from './platform/process-walk.js';
export { programProblem } from './platform/programs.js';
export { systemFolders, systemPath, systemProgram } from './platform/system-folders.js';
export { isWsl } from './platform/wsl.js';
export {
  type ContainerRun,
  containerRunOf,
  isContainerClient,
  startStopTimeout,
  stopContainer,
} from './process/container-run.js';
export { usageOutput, usageText } from './process/usage-text.js';
export { USER_AGENT } from './user-agent.js';

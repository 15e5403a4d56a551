/** Exports what only reelhost's own packages may use. The compatibility promise excludes this entry. */
export { awakeClock } from './awake-clock.js';
export type { DependencyView, EndedJobs } from './broker-messages.js';
export { isName } from './enqueue-options.js';
export { isBoundedText, rawMemberOf } from './envelope.js';
export * from './full-disk.js';
export * from './gpu-resources.js';
export {
  capacityOf,
  LOAD_WITHIN_MS,
  type ResourceUnits,
  SUPERVISOR_RUNTIME_ID,
  sharesByUnit,
  type UnitShares,
  unitsFault,
} from './host-policy.js';
export * from './inspection-replies.js';
export * from './job-kinds.js';
export * from './job-labels.js';
export { memberTexts } from './json/text.js';
export {
  MAX_EXIT_STDERR_BYTES,
  MAX_JOB_NAME_BYTES,
  MAX_STEP_NAME_BYTES,
  OWNER_SOCKET_SUFFIX,
  TAY_JSON_LIMITS,
  TAY_VALUE_LIMITS,
} from './limits.js';
export {
  hasCommandOrder,
  ORDER_MARK,
  SCHEDULE_ORDER_PREFIX,
  scheduleOrderArgs,
  scheduleOrderId,
  withOrderMark,
} from './order-ids.js';
export * from './progress-facts.js';
export { readWorking } from './report-reader.js';
export type { LeftoverPeriod } from './request-messages.js';
export { SAVE_MS, SCRIPT_SAVE_MS } from './save-time.js';
export { isZoneName } from './schedule-reader.js';
export { commandLine, shellWord } from './shell-words.js';
export { MAX_DISK_WAIT_MS } from './slow-disk.js';

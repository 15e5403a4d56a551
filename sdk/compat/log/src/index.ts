/** @deprecated Use `@reelhost/daemon`. */
export {
  createLog,
  exitOnCrash,
  LOG_LEVELS,
  LOG_LIMITS,
  type Logger,
  type LogLevel,
  LogOutput,
  stderrOutput,
} from '@reelhost/daemon';

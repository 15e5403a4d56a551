/** Exports the public API of @reelhost/daemon, which is listed by hand. */
export { createLog, exitOnCrash, LOG_LEVELS, type Logger, type LogLevel } from './log/daemon-log.js';
export { LOG_LIMITS, LogOutput, stderrOutput } from './log/log-output.js';

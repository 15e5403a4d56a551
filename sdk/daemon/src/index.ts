/** The public surface of @reelhost/daemon, listed by hand. */
export { createLog, exitOnCrash, LOG_LEVELS, type Logger, type LogLevel } from './log/daemon-log.js';
export { LOG_LIMITS, LogOutput, stderrOutput } from './log/log-output.js';

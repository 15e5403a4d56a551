/**
 * Creates the log of a daemon: JSON lines on stderr, one event name plus fields:
 * `{"level":30,"time":…,"daemon":"broker","pid":…,"event":"job.settled",…}`. It must never hold payloads or secrets.
 * `pid` is the daemon's own process, or the one that the event is about.
 */
import { type Logger, pino, stdTimeFunctions } from 'pino';
import { stderrOutput } from './log-output.js';

export type { Logger };

export const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

const WARN = 40;

/**
 * Receives formatted lines, each with its line feed. `isUrgent` asks for an immediate write, for warnings and errors.
 */
type Output = { write(line: string, isUrgent: boolean): void };

/** Makes the log of this process. `output` is for tests: the lines it gets are not redacted yet. */
export function createLog(daemon: string, level: LogLevel, output: Output = stderrOutput()): Logger {
  const stream = {
    // This symbol makes pino set `lastLevel` before each write.
    [Symbol.for('pino.metadata')]: true,
    lastLevel: 0,
    write(line: string): void {
      output.write(line, stream.lastLevel >= WARN);
    },
  };
  // A line's own `pid` replaces that of `mixin`, so no line has two process ids.
  const mixin = (): { pid: number } => ({ pid: process.pid });
  return pino({ level, base: { daemon }, mixin, timestamp: stdTimeFunctions.isoTime }, stream);
}

/**
 * Makes an uncaught exception end the process with code 1 and a last line, `<daemon>.crashed`. The line is redacted,
 * and written at every log level. Returns a function that undoes this.
 */
export function exitOnCrash(daemon: string): () => void {
  const crashed = (error: unknown): never => {
    const stack = error instanceof Error ? (error.stack ?? error.message) : String(error);
    createLog(daemon, 'fatal').fatal({ event: `${daemon}.crashed`, stack });
    process.exit(1);
  };
  process.on('uncaughtException', crashed);
  process.on('unhandledRejection', crashed);
  return () => {
    process.off('uncaughtException', crashed);
    process.off('unhandledRejection', crashed);
  };
}

/** Runs ffmpeg and ffprobe on the host that has the input, to plan, cut, verify and join. */
import { spawn } from 'node:child_process';
import type { StepKind } from '@reelhost/chunked/internal';
import type { StepEnd } from '@reelhost/chunked/pipeline';
import { Refused } from '../errors.js';

/** Each method settles only when its program has ended, even after an abort. */
export interface LocalTools {
  /** `kind` names the step of the encode, so that an implementation can run some steps elsewhere or later. */
  ffmpeg(argv: readonly string[], signal?: AbortSignal, kind?: StepKind): Promise<StepEnd>;
  ffprobe(argv: readonly string[], onStdout: (text: string) => void, signal?: AbortSignal): Promise<StepEnd>;
}

/** A local program is not installed. */
export class ToolMissing extends Refused {}

const MAX_LOG_LENGTH = 64 * 1024;

/** Runs these programs without a sandbox. Default: `REELHOST_FFMPEG` and `REELHOST_FFPROBE`, or those on the PATH. */
export function localTools(options: { ffmpeg?: string; ffprobe?: string; cwd?: string | undefined } = {}): LocalTools {
  const {
    ffmpeg = process.env['REELHOST_FFMPEG'] || 'ffmpeg',
    ffprobe = process.env['REELHOST_FFPROBE'] || 'ffprobe',
    cwd,
  } = options;
  const run = (
    program: string,
    argv: readonly string[],
    onStdout: (text: string) => void,
    signal?: AbortSignal,
  ): Promise<StepEnd> =>
    new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const child = spawn(program, argv, { cwd, signal, killSignal: 'SIGKILL', stdio: ['ignore', 'pipe', 'pipe'] });
      let stderrTail = '';
      child.on('error', (error: NodeJS.ErrnoException) => {
        if (!signal?.aborted)
          reject(error.code === 'ENOENT' ? new ToolMissing(`${program} is not installed on this host`) : error);
      });
      child.stdout.setEncoding('utf8').on('data', onStdout);
      child.stderr.setEncoding('utf8').on('data', (text: string) => {
        stderrTail = (stderrTail + text).slice(-MAX_LOG_LENGTH);
      });
      child.on('close', (exitCode, killedBy) => {
        // Reject after a kill, so that the encode does not blame the input and fall back to encoding in one piece.
        if (exitCode === null || signal?.aborted)
          reject(signal?.reason ?? new Error(`${program} was ended by ${killedBy}`));
        else resolve({ exitCode, stderrTail });
      });
    });
  return {
    ffmpeg: (argv, signal) => run(ffmpeg, argv, () => undefined, signal),
    ffprobe: (argv, onStdout, signal) => run(ffprobe, argv, onStdout, signal),
  };
}

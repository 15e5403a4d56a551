/**
 * Runs a shell script of ours on paths that a user has named. On a mount that never answers, a call in this process
 * would block the event loop, or one of Node's four threads for good. A child process blocks only its caller.
 */
import { execFile } from 'node:child_process';
import { systemPath } from './system-folders.js';

export interface ScriptEnd {
  /** Null after a signal. */
  readonly exitCode: number | null;
  readonly stderr: string;
}

/** The arguments are never part of the script's text. @throws the reason of `signal`, or the error of the start */
export function runScript(script: string, args: readonly string[], signal?: AbortSignal): Promise<ScriptEnd> {
  const env = { PATH: systemPath(), LC_ALL: 'C' };
  const options = { cwd: '/', env, signal, killSignal: 'SIGKILL' } as const;
  return new Promise((resolve, reject) => {
    const child = execFile('/bin/sh', ['-c', script, 'sh', ...args], options, (error, _, stderr) => {
      // A process that waits for a mount may survive SIGKILL.
      child.unref();
      if (signal?.aborted) reject(signal.reason);
      else if (typeof error?.code === 'string') reject(error);
      else resolve({ exitCode: child.exitCode, stderr: stderr.trim() });
    });
  });
}

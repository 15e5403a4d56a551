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

export const MAX_PATH_BYTES = 4_096;
/** Linux takes at least 128 KiB of arguments and variables, with a pointer and a NUL for each. */
const MAX_ARGUMENTS_BYTES = 120_000;
const ARGUMENT_OVERHEAD_BYTES = 9;
/** A shell reports the signal N as this exit code plus N. */
const SIGNALLED = 128;

/**
 * Runs a script with `args` as its parameters, never as part of its text.
 * @throws the reason of `signal`, or the error of the start
 */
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

/** Runs a script that is safe to repeat on any number of paths, in batches. @returns the first failure, if any */
export async function runOnPaths(
  script: string,
  paths: readonly string[],
  signal: AbortSignal | undefined,
  run: typeof runScript,
): Promise<ScriptEnd | undefined> {
  let failed: ScriptEnd | undefined;
  for (const batch of inBatches(new Set(paths))) {
    let end = await run(script, batch, signal);
    // Retry a killed script once, because a shutdown signals every process once, and then lets them finish.
    if (end.exitCode === null || end.exitCode > SIGNALLED) end = await run(script, batch, signal);
    if (end.exitCode !== 0) failed ??= end;
  }
  return failed;
}

function inBatches(paths: Iterable<string>): string[][] {
  const batches: string[][] = [];
  let bytesLeft = 0;
  for (const path of paths) {
    const bytes = Buffer.byteLength(path) + ARGUMENT_OVERHEAD_BYTES;
    if (bytes > bytesLeft) {
      batches.push([]);
      bytesLeft = MAX_ARGUMENTS_BYTES;
    }
    batches.at(-1)?.push(path);
    bytesLeft -= bytes;
  }
  return batches;
}

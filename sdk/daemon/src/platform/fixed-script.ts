/**
 * Runs a built-in shell script on paths that a user has named. The work is done in a child process, because on a hung
 * mount a file call in this process would block the event loop, or one of Node's four pool threads, for ever.
 */
import { execFile } from 'node:child_process';
import { systemPath } from './system-folders.js';

export interface ScriptEnd {
  /** Null after a signal. */
  readonly exitCode: number | null;
  readonly stderr: string;
}

export const MAX_PATH_BYTES = 4_096;
/**
 * The size limit of one batch of paths. Linux allows at least 128 KiB of arguments and environment variables, and
 * counts a pointer and a NUL for each.
 */
const MAX_ARGUMENTS_BYTES = 120_000;
const ARGUMENT_OVERHEAD_BYTES = 9;
/** A shell reports the signal N as this exit code plus N. */
const SIGNALLED = 128;

/**
 * Runs a script with `args` as its parameters, never as part of its text.
 * @param variables values that other users must not see, as they can see parameters
 * @throws the reason of `signal`, or the error of the start
 */
export function runScript(
  script: string,
  args: readonly string[],
  signal?: AbortSignal,
  variables: Readonly<Record<string, string>> = {},
): Promise<ScriptEnd> {
  const env = { ...variables, PATH: systemPath(), LC_ALL: 'C' };
  const options = { cwd: '/', env, signal, killSignal: 'SIGKILL' } as const;
  return new Promise((resolve, reject) => {
    const child = execFile('/bin/sh', ['-c', script, 'sh', ...args], options, (error, _, stderr) => {
      // Do not let the child keep Node running, because a process that waits for a mount may survive SIGKILL.
      child.unref();
      if (signal?.aborted) reject(signal.reason);
      else if (typeof error?.code === 'string') reject(error);
      else resolve({ exitCode: child.exitCode, stderr: stderr.trim() });
    });
  });
}

/**
 * Runs a script on any number of paths, in batches. The script must be safe to repeat.
 * @returns the first failure, if any
 */
export async function runOnPaths(
  script: string,
  paths: readonly string[],
  signal: AbortSignal | undefined,
  run: typeof runScript,
): Promise<ScriptEnd | undefined> {
  let failed: ScriptEnd | undefined;
  for (const batch of inBatches(new Set(paths))) {
    let end = await run(script, batch, signal);
    // Retry a killed script once, because a shutdown signals each process only once, so the second run can finish.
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

/** Puts a program's files on the disk before its job succeeds, so that a dependent job finds them after a power cut. */

import { flushFileSystems, type IsChanged } from '@reelhost/daemon/fs/program-output';
import { flushFile, ignoreNotFlushable } from '@reelhost/daemon/platform/flush';
import { fileErrorMessage } from '@reelhost/protocol/internal';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import type { ScriptPool } from '@reelhost/session-ops/process/script-pool';

/** A run that has ended with exit code 0. */
export interface FinishedRun {
  readonly cwd: string;
  /** The arguments and the placeholder values in them, any of which may be a path. */
  readonly words: readonly string[];
  /** The absolute paths of the declared outputs, or undefined if the task declares none. */
  readonly outputs: readonly string[] | undefined;
  readonly isChanged: IsChanged;
}

/**
 * After this time a flush is shown in the job's progress. It can be slow, because flushing a whole file system also
 * waits for other programs' data.
 */
const SHOWN_AFTER_MS = 1_000;
/**
 * How long a flush may continue after the job is stopped or times out, so that a finished program's work is not wasted.
 * It is less than the 3 s for which a stopping executor waits for its handlers.
 */
const ABORT_GRACE_MS = 2_000;

/**
 * A shell script that flushes a file's data, and each parent folder in which the program could have created an entry.
 * If the path has links, it flushes the real path's parents too. It passes `-d`, because without that option the `sync`
 * of uutils (the Rust coreutils) would flush all file systems and report no error.
 */
const FLUSH_FILE = `
[ -e "$1" ] || exit 10
[ -r "$1" ] || exit 11
[ -f "$1" ] || exit 12
real=$(readlink -f "$1")
[ "$real" != "$1" ] || real=
for path in "$1" "$real"; do
  while [ -n "$path" ]; do
    path=\${path%/*}
    [ -w "$path/" ] || [ -O "$path/" ] || continue
    [ -r "$path/" ] || exit 12
    set -- "$@" "$path/"
  done
done
exec sync -d "$@"`;
const OUTPUT_PROBLEMS: Readonly<Record<number, string>> = { 10: 'ENOENT', 11: 'EACCES' };
/** The exit code of FLUSH_FILE if the output is not a regular file, or a folder above it cannot be opened. */
const NEEDS_FILE_SYSTEM = 12;
/** A shell reports the signal N as this exit code plus N. */
const SIGNALLED = 128;
/**
 * Matches the errors that `sync` prints if a file system cannot flush single files or folders. It covers the wordings
 * of glibc, musl and uutils.
 */
const NOT_FLUSHABLE =
  /(?:Invalid (?:argument|input)|not (?:supported|implemented|permitted)|Permission denied|Bad file descriptor)$/i;

/** @throws TaskError `flush_failed`, or the reason of the job's signal */
export async function flushRun(finished: FinishedRun, job: TaskContext, scripts: ScriptPool): Promise<void> {
  const run = { ...finished, outputs: outputsToFlush(finished, job) };
  if (run.outputs?.length === 0) return;
  const shown = setTimeout(() => job.progress({ stage: 'flushing to disk' }), SHOWN_AFTER_MS);
  const late = new AbortController();
  const onAbort = (): unknown => setTimeout(() => late.abort(job.signal.reason), ABORT_GRACE_MS).unref();
  job.signal.addEventListener('abort', onAbort, { once: true });
  if (job.signal.aborted) onAbort();
  try {
    await flush(run, job.log.warn, late.signal, scripts);
  } catch (cause) {
    late.signal.throwIfAborted();
    const why = fileErrorMessage(cause);
    throw new TaskError('flush_failed', `the program succeeded, but its files may not be on disk: ${why}`, { cause });
  } finally {
    clearTimeout(shown);
    job.signal.removeEventListener('abort', onAbort);
  }
}

/**
 * Returns the outputs to flush. For a job of an offered task, these are only the declared outputs outside the session
 * directories, because the task's op itself flushes the files in its session.
 */
function outputsToFlush({ outputs }: FinishedRun, { stepRules, terms }: TaskContext): FinishedRun['outputs'] {
  if (stepRules?.session_flushed !== true) return outputs;
  return (outputs ?? []).filter((path) => !path.startsWith(`${terms.sessionsDir}/`));
}

async function flush(
  run: FinishedRun,
  warn: (text: string) => void,
  signal: AbortSignal,
  scripts: ScriptPool,
): Promise<void> {
  const { cwd, words, outputs, isChanged } = run;
  if (outputs === undefined) return await flushFileSystems(cwd, words, signal, scripts.run, isChanged);
  const others: string[] = [];
  for (const path of outputs) {
    const { exitCode, stderr } = await scripts.run(FLUSH_FILE, [path], signal);
    const problem = OUTPUT_PROBLEMS[exitCode ?? 0];
    if (exitCode === 0) {
      if (!(await flushAttributes(path))) others.push(path);
    } else if (problem !== undefined) {
      // Fall back on flushing whole file systems, so that a typo in `outputs` does not leave the real output unflushed.
      warn(`the output ${path} cannot be flushed (${problem}), so its whole file system is flushed instead`);
      others.push(path, ...words);
    } else if (exitCode === null || exitCode > SIGNALLED) {
      // A signal, for example from a shutdown, has killed the script. The job goes on, so flush the output's whole file
      // system instead.
      others.push(path);
    } else if (exitCode === NEEDS_FILE_SYSTEM || stderr.split('\n').every((line) => NOT_FLUSHABLE.test(line)))
      others.push(path);
    else throw new Error(stderr);
  }
  if (others.length > 0) await flushFileSystems(cwd, others, signal, scripts.run, isChanged);
}

/**
 * Flushes what `sync -d` omits: a file's mode and times, and on macOS the drive's cache. Call it only after the file's
 * mount has responded, because a hung mount would block the call.
 * @returns false if the file system cannot flush a single file
 */
async function flushAttributes(path: string): Promise<boolean> {
  try {
    await flushFile(path);
    return true;
  } catch (error) {
    ignoreNotFlushable(error);
    return false;
  }
}

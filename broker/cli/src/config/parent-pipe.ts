/**
 * Ends a child of `reelhost up` when `up` is gone, even after `kill -9`. `up` gives each child a pipe as standard input.
 * When the pipe ends, the child stops as on SIGTERM. If that takes too long, the process exits.
 */

/** The environment variable that tells a child that its standard input is a pipe from `up`. */
export const PARENT_PIPE_VARIABLE = 'REELHOST_PARENT_PIPE';

/** Longest time from the end of the parent to the end of the child, in milliseconds. */
export const ORPHAN_LIFE_MS = 15_000;

/**
 * Stops this process when the pipe from `up` closes. It does nothing unless `PARENT_PIPE_VARIABLE` is set, and it does
 * not keep the process alive. The process exits after `withinMs` at the latest.
 */
export function watchParentPipe(withinMs = ORPHAN_LIFE_MS): void {
  void parentGone().then(() => {
    setTimeout(() => process.exit(1), withinMs).unref();
    process.kill(process.pid, 'SIGTERM');
  });
}

/**
 * Resolves when the pipe from `up` closes, and leaves it to the caller to stop the process. It never resolves if
 * `PARENT_PIPE_VARIABLE` is not set.
 */
export function parentGone(env: NodeJS.ProcessEnv = process.env): Promise<void> {
  return new Promise((resolve) => {
    if (env[PARENT_PIPE_VARIABLE] !== '1') return;
    delete env[PARENT_PIPE_VARIABLE];
    const gone = (): void => resolve();
    process.stdin.once('end', gone).once('error', gone).resume();
    // The type of stdin does not know that a pipe is a socket with unref().
    (process.stdin as unknown as { unref?: () => void }).unref?.();
  });
}

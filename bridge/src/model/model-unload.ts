/** Runs the owner's command that makes the model server free its GPU memory. */
import { spawn } from 'node:child_process';

/**
 * Resolves with null on success, or with a problem that completes the sentence "the command …". The command's output is
 * discarded, because it may quote a key.
 */
export function runUnload(argv: readonly string[], timeoutMs: number, signal: AbortSignal): Promise<string | null> {
  return new Promise<string | null>((resolve) => {
    const [file = '', ...args] = argv;
    // The command gets its own process group, so that a timeout also kills the children of a script.
    const child = spawn(file, args, { stdio: 'ignore', detached: true });
    const finish = (problem: string | null): void => {
      clearTimeout(late);
      signal.removeEventListener('abort', kill);
      resolve(problem);
    };
    const kill = (): void => {
      try {
        if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
      } catch {
        // The command has just ended, or runs as another user.
      }
      child.unref();
      finish(`did not end within ${timeoutMs / 1_000} s`);
    };
    const late = setTimeout(kill, timeoutMs);
    signal.addEventListener('abort', kill);
    child.once('error', (error) => finish(startProblem(error)));
    child.once('exit', (code, by) => finish(code === 0 ? null : `ended with ${by ?? `exit code ${code}`}`));
  }).catch(startProblem);
}

function startProblem({ code = 'error' }: NodeJS.ErrnoException): string {
  return `cannot be started (${code})`;
}

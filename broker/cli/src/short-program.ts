/**
 * Runs a short-lived program and captures its output (docs/adr/0010). execa is imported at the first call, so it does
 * not slow the CLI's start.
 */
import type { Options } from 'execa';

/**
 * Runs the program, and never rejects: `failure` is set if the program could not start or did not exit with 0.
 * `options.env` replaces this process's environment instead of extending it.
 */
export async function runShort(
  program: string,
  args: readonly string[],
  options: Pick<Options, 'env' | 'cwd' | 'input' | 'timeout' | 'killSignal'> = {},
): Promise<{
  readonly stdout: string;
  readonly stderr: string;
  readonly failure?: string;
  readonly timedOut?: boolean;
}> {
  try {
    const { execa } = await import('execa');
    return await execa(program, args, { ...options, extendEnv: options.env === undefined, cleanup: false });
  } catch (error) {
    const { stdout = '', stderr = '', originalMessage, shortMessage, message } = error as Record<string, string>;
    const { timedOut = false } = error as { timedOut?: boolean };
    return { stdout, stderr, failure: String(originalMessage || shortMessage || message), timedOut };
  }
}

/** Runs a system program briefly to read its output. */
import { runShort } from '../../short-program.js';

const ANSWER_WITHIN_MS = 2_000;

/** Returns the program's standard output, or null if the program is missing, fails or hangs. */
export async function askProgram(program: string, ...args: string[]): Promise<string | null> {
  const { failure, stdout } = await runShort(program, args, { timeout: ANSWER_WITHIN_MS, killSignal: 'SIGKILL' });
  return failure === undefined ? stdout : null;
}

/** Asks a program of the system one question. */
import { runShort } from '../../short-program.js';

const ANSWER_WITHIN_MS = 2_000;

/** What the program prints; null when it is missing, fails or hangs. */
export async function askProgram(program: string, ...args: string[]): Promise<string | null> {
  const { failure, stdout } = await runShort(program, args, { timeout: ANSWER_WITHIN_MS, killSignal: 'SIGKILL' });
  return failure === undefined ? stdout : null;
}

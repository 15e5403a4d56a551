/** Asks the owner on the terminal. */
import { createInterface } from 'node:readline/promises';

/** Whether a terminal is attached, so that a user can answer. */
export function canAsk(): boolean {
  return process.stdin.isTTY === true && process.stderr.isTTY === true;
}

/** Asks a question, and returns the trimmed answer. The answer is empty after Ctrl-C or Ctrl-D. */
export async function ask(prompt: string): Promise<string> {
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  const closed = new Promise<string>((resolve) => terminal.once('close', () => resolve('')));
  try {
    return (await Promise.race([terminal.question(prompt).catch(() => ''), closed])).trim();
  } finally {
    terminal.close();
  }
}

/**
 * Tracks the calls with which a program may begin when it runs from its start. A restarted program that begins with any
 * other call is taken to continue its earlier run. The choice between repeating and continuing cannot wait for a later
 * call, because the first call must already get either a remembered result or one from the current files.
 */
const SENDS_A_FILE = new Set(['stage', 'writeFile']);

export interface FirstCalls {
  readonly first: string;
  /**
   * The calls that sent a file and were followed by another kind of op. A restarted program may begin with any of them,
   * because its branches run concurrently.
   */
  readonly sent: readonly string[];
  /** The calls that sent a file which no later call has used. A program may continue by sending these files again. */
  readonly justSent: readonly string[];
}

export const NO_CALLS: FirstCalls = { first: '', sent: [], justSent: [] };

/** Adds a call. `name` identifies it without its content and arguments, which differ with the input. */
export function withCall(calls: FirstCalls, op: string, name: string): FirstCalls {
  const { sent, justSent } = calls;
  const first = calls.first || name;
  if (SENDS_A_FILE.has(op)) return { first, sent, justSent: justSent.includes(name) ? justSent : [...justSent, name] };
  return { first, sent: justSent.length === 0 ? sent : [...new Set([...sent, ...justSent])], justSent: [] };
}

/**
 * The calls with which a program may begin if it runs from its top. A restarted program that begins with another one
 * continues. Only its first call can decide that: the answer is either a remembered one, or comes from the files as they are.
 */
const SENDS_A_FILE = new Set(['stage', 'writeFile']);

export interface FirstCalls {
  readonly first: string;
  /** Branches that run side by side may send their files in any order. */
  readonly sent: readonly string[];
  /** No call has used these yet, so a program may continue by sending them again. */
  readonly justSent: readonly string[];
}

export const NO_CALLS: FirstCalls = { first: '', sent: [], justSent: [] };

/** `name` leaves out content and arguments, which differ with the input. */
export function withCall(calls: FirstCalls, op: string, name: string): FirstCalls {
  const { sent, justSent } = calls;
  const first = calls.first || name;
  if (SENDS_A_FILE.has(op)) return { first, sent, justSent: justSent.includes(name) ? justSent : [...justSent, name] };
  return { first, sent: justSent.length === 0 ? sent : [...new Set([...sent, ...justSent])], justSent: [] };
}

/**
 * Tracks the calls that a program may make first when it runs from its start. If a restarted program begins with one of
 * them, it repeats its earlier run, and otherwise it needs `onRestart`. The first call must decide this, because it
 * already needs either a remembered result (repeating) or one from the current files (continuing).
 */
const SENDS_A_FILE = new Set(['stage', 'writeFile']);

export interface FirstCalls {
  readonly first: string;
  /**
   * The calls that sent a file and were followed by another kind of op. A restarted program may begin with any of them,
   * because its branches run concurrently.
   */
  readonly sent: readonly string[];
  /**
   * The calls that sent a file and were not yet followed by another kind of op. Except for `first`, they do not count
   * as first calls, because a program that continues its earlier run may begin by sending these files again.
   */
  readonly justSent: readonly string[];
}

export const NO_CALLS: FirstCalls = { first: '', sent: [], justSent: [] };

/**
 * Adds a call. `name` identifies the call by its op and path only, because its content and other arguments depend on
 * the program's input.
 */
export function withCall(calls: FirstCalls, op: string, name: string): FirstCalls {
  const { sent, justSent } = calls;
  const first = calls.first || name;
  if (SENDS_A_FILE.has(op)) return { first, sent, justSent: justSent.includes(name) ? justSent : [...justSent, name] };
  return { first, sent: justSent.length === 0 ? sent : [...new Set([...sent, ...justSent])], justSent: [] };
}

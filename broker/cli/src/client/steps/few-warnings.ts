/** Shortens the warnings of any number of jobs to a few lines. It is pure. */
import { WARNING_OPENINGS } from '@reelhost/daemon/output/warnings';
import { count } from '../../terminal/amounts.js';

const MAX_SHOWN = 3;
const STAYED_BEHIND = 'files that stayed behind';
/** The prefix of each kind of executor warning, and its topic. The first match counts. */
const KINDS = [
  [WARNING_OPENINGS.changedInputs, 'changed inputs'],
  [WARNING_OPENINGS.replaced, 'replaced files'],
  [WARNING_OPENINGS.notSentBack, STAYED_BEHIND],
  [WARNING_OPENINGS.notKept, STAYED_BEHIND],
  ['', 'other matters'],
] as const;

/**
 * Returns a few warning lines without duplicates. The first warning of each kind is always shown, so that many of one
 * kind cannot hide another kind.
 */
export function fewWarnings(warnings: readonly { readonly label: string; readonly text: string }[]): string[] {
  const byText = new Map<string, { readonly label: string; jobs: number }>();
  for (const { label, text } of warnings) {
    const known = byText.get(text) ?? { label, jobs: 0 };
    known.jobs += 1;
    byText.set(text, known);
  }
  const all = [...byText].map(([text, { label, jobs }]) => ({
    line: `warning: ${label}${jobs === 1 ? '' : ` and ${jobs - 1} more`}: ${text}`,
    kind: KINDS.find(([start]) => text.startsWith(start))?.[1],
  }));
  const shown = new Set(KINDS.flatMap(([, name]) => all.find(({ kind }) => kind === name) ?? []));
  for (const each of all) if (shown.size < MAX_SHOWN) shown.add(each);
  const lines = all.filter((each) => shown.has(each)).map(({ line }) => line);
  const left = all.filter((each) => !shown.has(each));
  if (left.length === 0) return lines;
  const kinds = [...new Set(left.map(({ kind }) => kind))].join(' and ');
  return [...lines, `warning: ${count(left.length, 'more warning')} about ${kinds}; see: reelhost logs --since 24h`];
}

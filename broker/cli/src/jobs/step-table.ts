/** Formats the table of steps in `reelhost jobs ID`. */
import type { JobEntry } from '../client/jobs/history.js';
import type { IdFormat } from '../client/jobs/job-ids.js';
import { stepName } from '../client/jobs/job-names.js';
import { count, formatMoment } from '../terminal/amounts.js';
import { shorten, table } from '../terminal/table.js';
import { type Colors, lineWidth, plain } from '../terminal/terminal.js';
import { stateText, tookText, withResult } from './job-text.js';

/**
 * Without `--log`, a job with more steps than this shows only some of them: the first and last `KEPT` of all steps, the
 * first and last `KEPT` of the steps that are not done, and the step that failed the job.
 */
const MAX_STEPS_SHOWN = 24;
const KEPT = 4;
const NAME_SHARE = 0.3;

/**
 * Returns notes about the steps that never succeeded although their job is done. That happens if a script ignores a
 * step's failure, or if a retried script finds the step's partial output and so skips the step.
 */
export function unsuccessfulStepNotes(job: JobEntry, steps: readonly JobEntry[]): string[] {
  const undone = job.state === 'done' ? steps.filter(({ state }) => state !== 'done') : [];
  const names = undone.slice(0, KEPT).map(({ stepPath = [] }) => `step "${plain(stepName(stepPath))}"`);
  const more = undone.length > KEPT ? [`note: nor did ${count(undone.length - KEPT, 'other step')}`] : [];
  return [...names.map((name) => `note: ${name} never succeeded; its files may be incomplete`), ...more];
}

export function stepLines(
  job: JobEntry,
  steps: readonly JobEntry[],
  isWhole: boolean,
  colors: Colors,
  formatId: IdFormat,
): string[] {
  const undone = steps.filter(({ state }) => state !== 'done');
  const kept = new Set([steps, undone].flatMap((list) => [...list.slice(0, KEPT), ...list.slice(-KEPT)]));
  const isShort = !isWhole && steps.length > MAX_STEPS_SHOWN;
  const shown = isShort ? steps.filter((step) => kept.has(step) || step.id === job.failedStep?.id) : steps;
  const nameOf = ({ stepPath = [] }: JobEntry): string => plain(stepName(stepPath));
  const names = shorten(shown.map(nameOf), Math.floor(lineWidth() * NAME_SHARE));
  const rows = shown.map((step) => [
    names.get(nameOf(step)) ?? '',
    formatId(step),
    step.startedAt === null ? '' : formatMoment(new Date(step.startedAt)),
    tookText(step),
  ]);
  const [head, ...starts] = table(['step', 'id', 'began', 'took'], rows, Number.POSITIVE_INFINITY);
  const lines = shown.map((step, at) =>
    withResult(starts[at] ?? '', step, step.ops.map((op) => stateText(op, formatId)).join(), colors),
  );
  if (isShort) {
    const counts = `${count(steps.length, 'step')}, ${steps.length - undone.length} done`;
    lines.push(colors.dim(`${shown.length} shown of ${counts}. All: reelhost jobs ${formatId(job)} --log`));
  }
  return [colors.dim(`${head}result`), ...lines];
}

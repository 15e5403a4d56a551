/** Shortens the broker's reasons for a wait, for one line of a terminal. */

/** What to show of an id in a reason. */
export type NamedIdFormat = (job: { readonly id: string }) => string;

const NAMED_JOB = /(jobs? |, )([0-9a-f]{32})\b(?! has ended without a report)/g;

/** The ids that {@link withShortIds} shortens. */
export function idsIn(message: string): string[] {
  return [...message.matchAll(NAMED_JOB)].map(([, , id = '']) => id);
}

/**
 * Shortens the job ids in a reason so that the cause fits on the line, and replaces the names of internal tasks. A job
 * that has ended without a report keeps its whole id, because Tay's clients let the broker make ids, whose first 8
 * characters are the same for 65 s.
 */
export function withShortIds(message: string, formatId?: NamedIdFormat): string {
  return message
    .replace(NAMED_JOB, (_all, before: string, id: string) => before + (formatId?.({ id }) ?? id.slice(0, 8)))
    .replace('a free slot of executor task:reelhost.command.v1', 'a free command slot ([commands] concurrency)')
    .replace(/(?:an executor that serves |executor task:)reelhost\.command(?:-uses)?\.v1/g, 'the command executor');
}

/** Extracts the advice to restart an executor from the end of a reason. A list has no space for that advice. */
export function restartAdvice(message: string): string | undefined {
  return /; ((?:an attempt of job|job|executor) [^;]+; if [^;]+, a restart of that executor frees [a-z ]+)$/.exec(
    withShortIds(message),
  )?.[1];
}

/** Removes counts and job ids, so that reasons that differ only in those are printed once. */
export function withoutFigures(message: string): string {
  return message.replace(/\b(?:\d{1,9}|[0-9a-f]{32})\b/g, '');
}

/** Shortens the broker's reasons for a wait, for one line of a terminal. */

/** Returns the form in which a job's id is shown in the reason for a wait. */
export type NamedIdFormat = (job: { readonly id: string }) => string;

const NAMED_JOB = /(jobs? |, )([0-9a-f]{32})\b(?! has ended without a report)/g;

/** The ids that {@link withShortIds} shortens. */
export function idsIn(message: string): string[] {
  return [...message.matchAll(NAMED_JOB)].map(([, , id = '']) => id);
}

/**
 * Shortens the job ids in the reason for a wait so that it fits on a line, and replaces the names of internal tasks.
 * The id in "job ID has ended without a report" stays whole, because its short form may be ambiguous. Such a job may
 * come from a Tay client, whose ids the broker generates, and their first 8 characters stay the same for 65 s.
 */
export function withShortIds(message: string, formatId?: NamedIdFormat): string {
  return message
    .replace(NAMED_JOB, (_all, before: string, id: string) => before + (formatId?.({ id }) ?? id.slice(0, 8)))
    .replace('a free slot of executor task:reelhost.command.v1', 'a free command slot ([commands] concurrency)')
    .replace(/(?:an executor that serves |executor task:)reelhost\.command(?:-uses)?\.v1/g, 'the command executor');
}

/**
 * Extracts the advice to restart an executor from the end of the reason for a wait. `jobs` prints it separately,
 * because a row of its list has no space for it.
 */
export function restartAdvice(message: string): string | undefined {
  return /; ((?:an attempt of job|job|executor) [^;]+; if [^;]+, a restart of that executor frees [a-z ]+)$/.exec(
    withShortIds(message),
  )?.[1];
}

/** Removes counts and job ids, so that reasons that differ only in those are printed once. */
export function withoutFigures(message: string): string {
  return message.replace(/\b(?:\d{1,9}|[0-9a-f]{32})\b/g, '');
}

/** Shortens the broker's reasons for a wait, for one line of a terminal. */

/** What to show of an id in a reason. */
export type NamedIdFormat = (job: { readonly id: string }) => string;

const NAMED_JOB = /(jobs? |, )([0-9a-f]{32})\b(?! has ended without a report)/g;

/** The ids that {@link withShortIds} shortens. */
export function idsIn(message: string): string[] {
  return [...message.matchAll(NAMED_JOB)].map(([, , id = '']) => id);
}

/**
 * The broker names other jobs by their whole id, which leaves a line no room for the cause. It also names internal tasks.
 * A job without a report keeps its id: Tay's clients let the broker make ids, whose first 8 characters are the same for 65 s.
 */
export function withShortIds(message: string, formatId?: NamedIdFormat): string {
  return message
    .replace(NAMED_JOB, (_all, before: string, id: string) => before + (formatId?.({ id }) ?? id.slice(0, 8)))
    .replace('a free slot of executor task:reelhost.command.v1', 'a free command slot ([commands] concurrency)')
    .replace(/(?:an executor that serves |executor task:)reelhost\.command(?:-uses)?\.v1/g, 'the command executor');
}

/** The end of a reason that names work which only a restart of its executor may end. A list has no room for it. */
export function restartAdvice(message: string): string | undefined {
  return /; ((?:an attempt of job|job|executor) [^;]+; if [^;]+, a restart of that executor frees [a-z ]+)$/.exec(
    withShortIds(message),
  )?.[1];
}

/** Reasons that differ only in counts and job ids are told once. */
export function withoutFigures(message: string): string {
  return message.replace(/\b(?:\d{1,9}|[0-9a-f]{32})\b/g, '');
}

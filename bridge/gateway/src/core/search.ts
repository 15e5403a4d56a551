/**
 * Decides which rows match the dashboard's Find: those that have each of its words, in any order. The API's `find` does
 * not use this, because callers cancel what it matches.
 */
import { folded } from './fleet.js';

/** What Find searches in one row. */
export interface Searched {
  readonly texts: readonly (string | null | undefined)[];
  readonly ids?: readonly string[];
}

/** A shorter word matches only the start of an id, because a word such as `12` is inside many random ids by chance. */
const MIN_LENGTH_INSIDE_ID = 6;

export function wordsOf(find: string): string[] {
  return folded(find).split(/\s+/).filter(Boolean);
}

/** `words` comes from {@link wordsOf}. */
export function hasWords({ texts, ids = [] }: Searched, words: readonly string[]): boolean {
  const text = folded(texts.join('\n'));
  const idLines = folded(`\n${ids.join('\n')}`);
  return words.every(
    (word) => text.includes(word) || idLines.includes(word.length < MIN_LENGTH_INSIDE_ID ? `\n${word}` : word),
  );
}

interface Named {
  readonly name?: string | null;
  readonly executionId: string;
  readonly jobType: string;
  readonly task?: string | null;
  readonly sender?: string | null | undefined;
}

/** What Find searches in a job's row. `shown` has the texts of the columns that follow the job's name. */
export function searchedOfJob(id: string, job: Named, shown: Searched['texts']): Searched {
  const { name, executionId, task, jobType, sender } = job;
  return {
    texts: [name ?? executionId, task ?? jobType, sender && `from ${sender}`, ...shown],
    ids: [id, executionId],
  };
}

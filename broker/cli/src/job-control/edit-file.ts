/** Writes and reads the text that `reelhost edit` shows in the editor: one line per job, with its id and its command. */

import { isDeepStrictEqual } from 'node:util';
import { commandLine } from '@reelhost/protocol/internal';
import { shortId } from '../client/jobs/job-ids.js';
import { commandWords } from '../core/command-words.js';
import { CommandError, ExitCode } from '../exit-codes.js';

export interface ListedCommand {
  readonly id: string;
  readonly argv: readonly string[];
}

/** A job whose line has changed, with its new command. */
export interface Change<Job> {
  readonly job: Job;
  readonly argv: readonly string[];
}

const HEAD = `# Correct the commands, then save and quit. Unchanged and deleted lines do nothing.
# Quote as in a shell. No shell runs a line, so nothing is expanded.
`;

/** Linux refuses to start a program with a longer argument. */
const MAX_WORD_BYTES = 131_071;
const LONG_WORD = `a word has more than ${MAX_WORD_BYTES} bytes, which Linux cannot pass to a program; put it in a file`;

export function editText(jobs: readonly ListedCommand[]): string {
  const isAmbiguous = new Set(jobs.map(shortId)).size < jobs.length;
  return HEAD + jobs.map((job) => `${isAmbiguous ? job.id : shortId(job)} ${commandLine(job.argv)}\n`).join('');
}

/**
 * Returns the changes in the saved file.
 * @param problemOf returns why a changed command is certain to fail, or null
 * @throws CommandError usage, which names each line that cannot be read
 */
export function readChanges<Job extends ListedCommand>(
  saved: Uint8Array,
  jobs: readonly Job[],
  problemOf: (change: Change<Job>) => string | null,
): Change<Job>[] {
  const byId = new Map<string, Job | undefined>();
  for (const job of jobs) byId.set(job.id, job).set(shortId(job), byId.has(shortId(job)) ? undefined : job);
  const seen = new Set<Job>();
  const changes: Change<Job>[] = [];
  const problems: string[] = [];
  for (const [at, line] of linesOf(saved).entries()) {
    if (/^\s*(?:#|$)/.test(line)) continue;
    try {
      const [id = '', ...argv] = wordsOf(line);
      const job = byId.get(id);
      if (job === undefined) throw new SyntaxError('it does not begin with the id of a job that was opened');
      if (seen.has(job)) throw new SyntaxError(`${id} has a line already; delete one of the two`);
      seen.add(job);
      if (isDeepStrictEqual(argv, job.argv)) continue;
      if (!argv[0]) throw new SyntaxError('it has no program; to leave the job as it is, delete the line');
      if (argv.some((word) => Buffer.byteLength(word) > MAX_WORD_BYTES)) throw new SyntaxError(LONG_WORD);
      const problem = problemOf({ job, argv });
      if (problem !== null) throw new SyntaxError(problem);
      changes.push({ job, argv });
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      problems.push(`line ${at + 1}: ${error.message}`);
    }
  }
  if (problems.length > 0) throw new CommandError(ExitCode.usage, [...problems, 'no job was changed'].join('\n'));
  return changes;
}

function wordsOf(line: string): string[] {
  try {
    return commandWords(line);
  } catch (error) {
    // A regular expression runs out of stack in a quoted text of several megabytes.
    throw error instanceof RangeError ? new SyntaxError(LONG_WORD) : error;
  }
}

function linesOf(saved: Uint8Array): string[] {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(saved).split(/\r\n?|\n/);
  } catch {
    throw new CommandError(ExitCode.usage, 'the file is not UTF-8, so no job was changed; set your editor to UTF-8');
  }
}

/** Shows the command of a `submit -- COMMAND` job. It is in a private file, so only the host's owner sees it. */
import { isCommandTask, type OrderedCommand, readOrderedCommand, stateDirOf } from '@reelhost/daemon/internal';
import type { JobView } from '@reelhost/protocol/internal';
import type { Broker } from '../connect/connection.js';

/** Null for any other job. */
export function queuedCommand(stateDir: string, task: string, jobId: string): OrderedCommand | null {
  return isCommandTask(task) ? readOrderedCommand(stateDir, jobId) : null;
}

/** The broker's list of jobs, with the command line as the title of each queued command. */
export function withCommandTitles(client: Broker, jobs: readonly JobView[]): JobView[] {
  const stateDir = stateDirOf(client.terms);
  return jobs.map((job) => {
    if (!isCommandTask(job.task)) return job;
    const command = stateDir === undefined ? null : readOrderedCommand(stateDir, job.id);
    return { ...job, title: command === null ? job.task : commandLine(command.argv) };
  });
}

/** One line that bash and zsh read as these words. */
export function commandLine(words: readonly string[]): string {
  return words.map(quoted).join(' ');
}

function quoted(word: string): string {
  if (/^[\p{L}\p{N}_@%+=:,./-]+$/u.test(word)) return word;
  if (!/\p{Cc}/u.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const escaped = word.replace(/['\\]/g, '\\$&').replace(/\p{Cc}/gu, (control) => {
    if (control === '\n' || control === '\t') return JSON.stringify(control).slice(1, -1);
    return Buffer.from(control).toString('hex').replace(/../g, '\\x$&');
  });
  return `$'${escaped}'`;
}

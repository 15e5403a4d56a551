/**
 * Reads the command of a `submit -- COMMAND` job. The command is in a private file, so only the host's owner sees it.
 */
import {
  isCommandTask,
  type OrderedCommand,
  readNextCommand,
  readOrderedCommand,
} from '@reelhost/daemon/commands/command-order';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { commandLine, type JobView } from '@reelhost/protocol/internal';
import type { Broker } from '../connect/connection.js';

/**
 * Returns the job's command, or null if the job is not a queued command.
 * @param attempt the number of its latest attempt. Without it, a command that `edit` has only staged is left out.
 */
export function queuedCommand(stateDir: string, task: string, jobId: string, attempt?: number): OrderedCommand | null {
  if (!isCommandTask(task)) return null;
  return attempt === undefined ? readOrderedCommand(stateDir, jobId) : readNextCommand(stateDir, jobId, attempt);
}

/** Marks the name of a job whose command was edited, because the name may describe the earlier command. */
export function editedName(name: string): string {
  return `${name} (edited)`;
}

/** The broker's list of jobs, with the command line as the title of each queued command, and edited names marked. */
export function withCommandTitles(client: Broker, jobs: readonly JobView[]): JobView[] {
  const stateDir = stateDirOf(client.terms);
  return jobs.map((job) => {
    const { id, task, name, attempt } = job;
    if (!isCommandTask(task)) return job;
    const command = stateDir === undefined ? null : queuedCommand(stateDir, task, id, attempt);
    if (command === null) return { ...job, title: task };
    const isMarked = name !== undefined && command.edited !== undefined;
    return { ...job, title: commandLine(command.argv), ...(isMarked && { name: editedName(name) }) };
  });
}

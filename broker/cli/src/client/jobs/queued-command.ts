/**
 * Reads the command of a `submit -- COMMAND` job. The command is in a private file, so only the host's owner sees it.
 */
import { isCommandTask, type OrderedCommand, readOrderedCommand } from '@reelhost/daemon/commands/command-order';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { commandLine, type JobView } from '@reelhost/protocol/internal';
import type { Broker } from '../connect/connection.js';

/** Returns the job's command, or null if the job is not a queued command. */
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

/** Names a job for a notification or a script's log. The name omits arguments, because they may be secrets. */
import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run-task';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { redactLine } from '@reelhost/sdk';
import { commandName, encodeName } from '../../core/notices.js';
import type { Broker } from '../connect/connection.js';
import type { JobEntry } from './history.js';
import { jobName } from './job-names.js';
import { queuedCommand } from './queued-command.js';

const MAX_TITLE_CHARS = 70;

/** Returns a name such as "python3 train.py", or "talk.mov, step text" if the step `text` has failed. */
export function discreetName(client: Broker, job: JobEntry): string {
  if (job.failedStep === undefined) return titleOf(client, job);
  // Shorten the title, because a notification is truncated at its end and must still show the step.
  const title = [...titleOf(client, job)].slice(0, MAX_TITLE_CHARS).join('');
  return `${title}, step ${redactLine(job.failedStep.stepPath.join('/'))}`;
}

function titleOf(client: Broker, job: JobEntry): string {
  if (job.from === 'local' && job.name !== undefined) return redactLine(job.name);
  if (job.task === LOCAL_RUN_TASK) return defaultName(client, job);
  if (job.failedRun) return `${redactLine(jobName(job))}, ${job.reason}`;
  if (!isCommandTask(job.task)) return `${redactLine(jobName(job))}${job.handedBack ? ', handed back' : ''}`;
  return defaultName(client, job);
}

/** Names a job that has no name of its own: by its task, its encode's files, or its command's program and script. */
export function defaultName(client: Broker, { id, task, what }: Pick<JobEntry, 'id' | 'task' | 'what'>): string {
  if (task === LOCAL_RUN_TASK) return encodeName(what);
  if (!isCommandTask(task)) return what;
  const stateDir = stateDirOf(client.terms);
  const command = stateDir === undefined ? null : queuedCommand(stateDir, task, id);
  return commandName(command?.argv ?? ['command']);
}

/** Names a job for a notification or a script's log. The name omits arguments, because they may be secrets. */
import { isCommandTask } from '@reelhost/daemon/contracts/command-order';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/contracts/local-run-task';
import { stateDirOf } from '@reelhost/daemon/contracts/state-dir';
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
  const { id, task, what } = job;
  if (job.from === 'local' && job.name !== undefined) return redactLine(job.name);
  if (task === LOCAL_RUN_TASK) return encodeName(what);
  if (job.failedRun) return `${redactLine(jobName(job))}, ${job.reason}`;
  if (!isCommandTask(task)) return `${redactLine(jobName(job))}${job.handedBack ? ', handed back' : ''}`;
  const stateDir = stateDirOf(client.terms);
  const command = stateDir === undefined ? null : queuedCommand(stateDir, task, id);
  return commandName(command?.argv ?? ['command']);
}

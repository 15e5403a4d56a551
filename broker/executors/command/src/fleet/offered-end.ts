/**
 * Decides whether an offered task's outcome is passed to the sender as its result, or counts as a fault of this host.
 */
import { type JobOutcome, TaskError } from '@reelhost/sdk';
import { fieldsOf, type TaskReply } from './task-op.js';

/**
 * Converts the task's outcome into fields of the reply.
 * @throws TaskError if the cause of the outcome is this host and not the job's input, so that the job moves to another
 *   host
 */
export function endOf(outcome: JobOutcome): Partial<TaskReply> {
  if (outcome.state === 'completed') {
    // Like the broker, treat a result with a non-zero exit code as a failure.
    const { exitCode } = fieldsOf(outcome.result);
    return { exitCode: typeof exitCode === 'number' ? exitCode : 0, resultJson: outcome.resultJson };
  }
  const { type, message, retryable, details } = outcome.error;
  const { exitCode, notStarted } = fieldsOf(details);
  if (outcome.state === 'cancelled') throw new TaskError('handed_back', "the host's owner has cancelled the task");
  if (type.endsWith('_unavailable') || ['deadlock', 'disk_full', 'executor_lost', 'flush_failed'].includes(type))
    throw new TaskError(type, message, { retryable: true });
  if (notStarted === true) throw new TaskError('program_unavailable', message);
  return {
    exitCode: Number(exitCode) || 1,
    stderrTail: message,
    error: { type, message, retryable, ...(details !== undefined && { details }) },
  };
}

/**
 * Sends the jobs of a `[[task]]` that has the key `gateway` to the fleet. The engine client decides which runners a job
 * may go to, based on the job's earlier failures, which its `TaskJob` object records.
 */
import { once } from 'node:events';
import { type Engine, type MediaSession, OpFailed, type WorkOptions } from '@reelhost/engine';
import { TASK_JOB, TaskJob } from '@reelhost/engine/internal';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import { FailedRunners, MAX_REMEMBERED } from './failed-runners.js';
import type { SentOutput } from './sent-output.js';
import { CANNOT_START, type TaskReply } from './task-op.js';

/** How long the engine client waits for a host. It is in effect endless, so that only the job's own timeout applies. */
const WAIT_FOR_HOST_SEC = 10 * 365 * 86_400;
const NO_TURN: TaskJob['takeTurn'] = async () => undefined;

/** The steps that a job performs in its session, on whichever host runs it. */
export interface RemoteRun {
  readonly op: string;
  readonly options: Pick<WorkOptions, 'name' | 'requires' | 'maxOutputBytes'>;
  readonly output: SentOutput;
  engine(): Engine;
  /** Stages the inputs. If the session moves to another host, the engine client repeats the staging by itself. */
  stage(session: MediaSession): Promise<unknown>;
  run(session: MediaSession): Promise<TaskReply>;
  fetch(session: MediaSession, reply: TaskReply): Promise<void>;
}

/** Thrown inside the session if the task has failed, so that the gateway's job fails too, with the task's message. */
class TaskFailed extends OpFailed {
  constructor(
    op: string,
    readonly reply: TaskReply,
  ) {
    super(op, `exit_${reply.exitCode}`, reply.error?.message ?? 'its program has failed');
  }
}

export class Sender {
  /** The engine client's `TaskJob` object for each failed job, by the id of the local job. */
  readonly #failed = new Map<string, TaskJob>();
  #runners: FailedRunners | undefined;
  /** Resolves when all the attempts that have called `#takeTurn` have ended. */
  #alone: Promise<unknown> = Promise.resolve();

  /** Makes one attempt to run the job on the fleet. */
  async send(remote: RemoteRun, job: TaskContext): Promise<TaskReply> {
    const { op, options, output } = remote;
    this.#runners ??= new FailedRunners(job);
    const task = this.#failed.get(job.jobId) ?? new TaskJob(op, CANNOT_START, this.#runners.of(job.jobId));
    this.#failed.delete(job.jobId);
    const ended = new AbortController();
    task.takeTurn = () => this.#takeTurn(job.signal, ended.signal);
    let runnerId: string | undefined;
    const onEvent: WorkOptions['onEvent'] = (event) => {
      if (event.type === 'opened') runnerId = event.runnerId;
      else if (event.type === 'lost') runnerId = undefined;
      output.reportEvent(event);
    };
    const { priority, signal } = job;
    const own = { priority, stalledAfterSec: WAIT_FOR_HOST_SEC, onEvent, signal, [TASK_JOB]: task };
    try {
      return await remote.engine().media((session) => runInSession(session, remote), { ...options, ...own });
    } catch (error) {
      if (!(error instanceof OpFailed)) task.stopped(job.reason === 'timeout' ? runnerId : undefined);
      this.#remember(job.jobId, task);
      this.#runners.note(job.jobId, task.failedOn);
      if (error instanceof TaskFailed) return error.reply;
      if (!(error instanceof OpFailed && error.op === op && error.reason === 'executor_lost')) throw error;
      const message = `its executor was lost in each of several runs, the last on ${output.host}; its input may crash it`;
      throw new TaskError('interrupted_too_often', message, { final: true, cause: error });
    } finally {
      ended.abort();
      // Drop the closure, because a failed job's `TaskJob` is kept, and the closure would keep the job's input list in
      // memory.
      task.takeTurn = NO_TURN;
    }
  }

  #remember(jobId: string, task: TaskJob): void {
    this.#failed.set(jobId, task);
    const [oldest = jobId] = this.#failed.keys();
    if (this.#failed.size > MAX_REMEMBERED) this.#failed.delete(oldest);
  }

  /**
   * Serializes the jobs that one more executor crash would fail, so that none of them is failed by a crash that another
   * of them causes. It waits for the earlier such jobs, and makes later ones wait until this job's attempt has ended.
   */
  async #takeTurn(stopped: AbortSignal, ended: AbortSignal): Promise<void> {
    const before = this.#alone;
    this.#alone = once(ended, 'abort').then(() => before);
    if (!stopped.aborted) await Promise.race([before, once(stopped, 'abort')]);
  }
}

async function runInSession(session: MediaSession, remote: RemoteRun): Promise<TaskReply> {
  const { op, output } = remote;
  await remote.stage(session);
  // The loop repeats only after the session has moved to another runner, and `TaskJob` limits the number of moves.
  for (;;) {
    const reply = await remote.run(session);
    const { sessions } = output;
    try {
      await remote.fetch(session, reply);
    } catch (error) {
      // Run the task again, because the runner that has taken over does not have the first run's outputs.
      if (output.sessions > sessions && error instanceof OpFailed) continue;
      throw error;
    }
    if (reply.exitCode !== 0) throw new TaskFailed(op, reply);
    return reply;
  }
}

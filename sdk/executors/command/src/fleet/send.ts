/** Takes one job of a task with `gateway` to a host that runs it to its end. */
import { setTimeout as wait } from 'node:timers/promises';
import { type Engine, type MediaSession, OpFailed, type WorkOptions } from '@reelhost/engine';
import type { TaskContext } from '@reelhost/sdk';
import type { SentOutput } from './sent-output.js';
import type { TaskReply } from './task-op.js';

/** A job waits for a host as it would for a local executor: until its own timeout. */
const WAIT_FOR_HOST_SEC = 10 * 365 * 86_400;
/** With these the only runner has given the work up, so the job waits for the next one. */
const WITHDRAWN = ['unsupported_op', 'handed_back'];
const ASK_AGAIN_MS = 5_000;

/** What a job does on whichever host has it. */
export interface RemoteRun {
  readonly op: string;
  readonly options: Pick<WorkOptions, 'name' | 'requires' | 'maxOutputBytes'>;
  readonly output: SentOutput;
  engine(): Engine;
  /** A session that moves to another host repeats this by itself. */
  stage(session: MediaSession): Promise<unknown>;
  run(session: MediaSession): Promise<TaskReply>;
  fetch(session: MediaSession, reply: TaskReply): Promise<void>;
}

/** Ends the gateway's job as failed, with the task's reason. */
class TaskFailed extends OpFailed {
  constructor(
    op: string,
    readonly reply: TaskReply,
  ) {
    super(op, `exit_${reply.exitCode}`, reply.error?.message ?? 'its program has failed');
  }
}

export async function send(remote: RemoteRun, { signal, priority }: TaskContext): Promise<TaskReply> {
  const { options, output } = remote;
  for (;;) {
    try {
      return await remote.engine().media((session) => runInSession(session, remote), {
        ...options,
        priority,
        stalledAfterSec: WAIT_FOR_HOST_SEC,
        onEvent: (event) => output.tell(event),
        signal,
      });
    } catch (error) {
      if (error instanceof TaskFailed) return error.reply;
      if (!(error instanceof OpFailed && WITHDRAWN.includes(error.reason))) throw error;
      output.tell({ type: 'lost', why: error.message });
      await wait(ASK_AGAIN_MS, undefined, { signal });
    }
  }
}

async function runInSession(session: MediaSession, remote: RemoteRun): Promise<TaskReply> {
  const { op, output } = remote;
  await remote.stage(session);
  for (;;) {
    const reply = await remote.run(session);
    const { sessions } = output;
    try {
      await remote.fetch(session, reply);
    } catch (error) {
      // The runner that has taken over does not have these files.
      if (output.sessions > sessions && error instanceof OpFailed) continue;
      throw error;
    }
    if (reply.exitCode !== 0) throw new TaskFailed(op, reply);
    return reply;
  }
}

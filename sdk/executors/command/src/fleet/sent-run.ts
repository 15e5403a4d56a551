/**
 * One job of a task with `gateway`: stages the file, runs the op, fetches the outputs, and only then puts them in place.
 * Outputs always come from one run. If its runner is lost before all have arrived, the task runs again.
 */
import { access, constants, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { TASK_OP_PREFIX } from '@reelhost/daemon/internal';
import { type Engine, EngineError, type MediaSession, OpFailed, Refused } from '@reelhost/engine';
import { type JsonObject, type RawJson, raw, type TaskContext, TaskError } from '@reelhost/sdk';
import { pathOf } from '../job-paths.js';
import { Delivery } from './delivery.js';
import { SentOutput } from './sent-output.js';
import { fieldsOf, inputName, plainName, TaskReply } from './task-op.js';

/** A job waits for a host as it would for a local executor: until its own timeout. */
const WAIT_FOR_HOST_SEC = 10 * 365 * 86_400;
/** With these the only runner has given the work up, so the job waits for the next one. */
const WITHDRAWN = ['unsupported_op', 'handed_back'];
const ASK_AGAIN_MS = 5_000;

export interface SentTask {
  readonly name: string;
  readonly gateway: string;
  readonly tokenFile: string;
  readonly defaults: JsonObject;
  /** The arguments whose files and folders travel. */
  readonly inputs: readonly string[];
  readonly maxOutputBytes: number;
  /** @throws TaskError `token_missing` */
  engine(): Engine;
}

interface Run {
  readonly task: SentTask;
  readonly file: string;
  readonly request: { readonly file: string; readonly out: string | undefined; readonly values: JsonObject };
  readonly delivery: Delivery | undefined;
  readonly output: SentOutput;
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

/** @throws TaskError */
export async function runSent(task: SentTask, args: JsonObject, job: TaskContext): Promise<RawJson> {
  const output = new SentOutput(task.name, job);
  const { resultJson, error } = await sendAndDeliver(task, args, job, output).catch((cause: unknown) => {
    job.signal.throwIfAborted();
    const { code, message, final } = taskErrorOf(cause, task, output.host);
    // A dependent job must not take the missing output for an empty one.
    throw new TaskError(code, message, { final, cause, details: { stdoutUnknown: true } });
  });
  if (error === undefined) return raw(resultJson);
  const { type, message, retryable, details } = error;
  throw new TaskError(type, message, {
    retryable,
    ...(details !== undefined && { details: fieldsOf(details) as JsonObject }),
  });
}

async function sendAndDeliver(
  task: SentTask,
  args: JsonObject,
  job: TaskContext,
  output: SentOutput,
): Promise<TaskReply> {
  if (job.isForeign || job.sessionId !== undefined)
    throw new TaskError('owner_only', "only the host's owner can send its files to a gateway", { final: true });
  const { file: givenFile, out: givenOut, ...values } = { ...task.defaults, ...args };
  const file = pathOf('file', givenFile, job.cwd);
  const out = givenOut === undefined ? undefined : pathOf('out', givenOut, job.cwd);
  await requireFile(file);
  const request = { file: inputName(basename(file)), out: out && plainName(basename(out)), values };
  const delivery = out === undefined ? undefined : new Delivery(out, file, job);
  try {
    await delivery?.prepare();
    const reply = await send({ task, file, request, delivery, output }, job.signal);
    output.write(reply);
    job.signal.throwIfAborted();
    if (reply.exitCode === 0 && reply.error === undefined) await delivery?.commit();
    return reply;
  } finally {
    await delivery?.discard().catch(() => undefined);
  }
}

async function requireFile(file: string): Promise<void> {
  const problem = await access(file, constants.R_OK).then(
    async () => ((await stat(file)).isFile() ? undefined : 'is not a regular file'),
    ({ code }: NodeJS.ErrnoException) => (code === 'ENOENT' ? 'does not exist' : `cannot be read (${code})`),
  );
  if (problem !== undefined) throw new TaskError('invalid_args', `${file} ${problem}`);
}

async function send(run: Run, signal: AbortSignal): Promise<TaskReply> {
  const { task, file, output } = run;
  for (;;) {
    try {
      return await task.engine().media((session) => runInSession(session, run), {
        name: `${task.name} ${basename(file)}`,
        requires: { ops: [TASK_OP_PREFIX + task.name] },
        maxOutputBytes: task.maxOutputBytes,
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

async function runInSession(session: MediaSession, { task, file, request, delivery, output }: Run): Promise<TaskReply> {
  const op = TASK_OP_PREFIX + task.name;
  await session.stage(file, request.file);
  for (;;) {
    const reply = readReply(await session.op(op, request, { replay: false }), task);
    const { sessions } = output;
    try {
      if (reply.exitCode === 0) await delivery?.fetch(session, reply.outputs);
      await output.fetch(session, reply);
    } catch (error) {
      // The runner that has taken over does not have these files.
      if (output.sessions > sessions && error instanceof OpFailed) continue;
      throw error;
    }
    if (reply.exitCode !== 0) throw new TaskFailed(op, reply);
    return reply;
  }
}

function readReply(answer: unknown, { maxOutputBytes }: SentTask): TaskReply {
  const { data: reply } = TaskReply.safeParse(answer);
  if (reply === undefined || !isJson(reply.resultJson))
    throw new TaskError('invalid_output', "the runner's reply is not that of a task");
  const bytes = reply.outputs.reduce((sum, { file }) => sum + (file?.bytes ?? 0), reply.stdout?.bytes ?? 0);
  if (bytes <= maxOutputBytes) return reply;
  throw new TaskError('output_too_large', `the outputs have ${bytes} bytes, but max_output_bytes is ${maxOutputBytes}`);
}

function isJson(text: string): boolean {
  try {
    return raw(text) !== undefined;
  } catch {
    return false;
  }
}

function taskErrorOf(cause: unknown, { gateway, tokenFile }: SentTask, host: string): TaskError {
  if (cause instanceof TaskError) return cause;
  if (cause instanceof OpFailed) {
    const { op, reason, message } = cause;
    const limit = reason === 'output_too_large' ? ' (see max_output_bytes)' : '';
    return new TaskError(reason, `on ${host}: ${message.slice(`${op}: ${reason}: `.length)}${limit}`, { cause });
  }
  if (cause instanceof Refused && cause.cause === 401) {
    // Only a sender's token gets a reason, which also says what to do.
    const advice =
      /: .*/.exec(cause.message)?.[0] ??
      "; join as a sender (reelhost gateway invite --sender NAME), or copy internal-token from the gateway's state directory, or its --internal-token-file";
    return new TaskError(cause.code, `${gateway} does not accept the token in ${tokenFile}${advice}`, { cause });
  }
  if (cause instanceof EngineError) return new TaskError(cause.code, cause.message, { cause });
  const { code, syscall, message } = cause as NodeJS.ErrnoException;
  if (syscall === undefined) throw cause;
  return new TaskError(
    code === 'ENOSPC' || code === 'EDQUOT' ? 'disk_full' : 'file_error',
    `on this host: ${message}`,
    { cause },
  );
}

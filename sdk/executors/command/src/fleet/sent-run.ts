/**
 * One job of a task with `gateway`: stages the file, runs the op, fetches the outputs, and only then puts them in place.
 * Outputs always come from one run. If its runner is lost before all have arrived, the task runs again.
 */
import { basename } from 'node:path';
import { TASK_OP_PREFIX } from '@reelhost/daemon/internal';
import { type Engine, EngineError, OpFailed, Refused } from '@reelhost/engine';
import { type JsonObject, type RawJson, raw, type TaskContext, TaskError } from '@reelhost/sdk';
import { pathOf } from '../job-paths.js';
import { Delivery } from './delivery.js';
import { requireFile } from './input-file.js';
import { type RemoteRun, send } from './send.js';
import { SentOutput } from './sent-output.js';
import { fieldsOf, inputName, plainName, TaskReply } from './task-op.js';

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

/** @throws TaskError */
export async function runSent(task: SentTask, args: JsonObject, job: TaskContext): Promise<RawJson> {
  const output = new SentOutput(task.name, job);
  const { resultJson, error } = await sendAndDeliver(task, args, job, output).catch((cause: unknown) => {
    job.signal.throwIfAborted();
    const { code, message, final } = taskErrorOf(cause, task, output.host);
    // A dependent job must not take the missing output for an empty one.
    throw new TaskError(code, message, { final, cause, details: { stdoutUnknown: true, sentTo: task.gateway } });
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
    const reply = await send(remoteRunOf({ task, file, request, delivery, output }), job);
    output.write(reply);
    job.signal.throwIfAborted();
    if (reply.exitCode !== 0 || reply.error !== undefined) return reply;
    output.checkLeftovers(reply, out && basename(out));
    await delivery?.commit();
    return reply;
  } finally {
    await delivery?.discard().catch(() => undefined);
  }
}

function remoteRunOf({ task, file, request, delivery, output }: Run): RemoteRun {
  const op = TASK_OP_PREFIX + task.name;
  return {
    op,
    engine: () => task.engine(),
    options: { name: `${task.name} ${basename(file)}`, requires: { ops: [op] }, maxOutputBytes: task.maxOutputBytes },
    output,
    stage: (session) => session.stage(file, request.file),
    run: async (session) => readReply(await session.op(op, request, { replay: false }), task),
    async fetch(session, reply) {
      if (reply.exitCode === 0) await delivery?.fetch(session, reply.outputs);
      await output.fetch(session, reply);
    },
  };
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

function taskErrorOf(cause: unknown, { gateway, tokenFile, maxOutputBytes }: SentTask, host: string): TaskError {
  if (cause instanceof TaskError) return cause;
  if (cause instanceof OpFailed) {
    const { op, reason, message } = cause;
    // A host's other limits have the same code, and the key lifts none of them.
    const isOwnLimit = reason === 'output_too_large' && message.split(/\D/).includes(String(maxOutputBytes));
    const limit = isOwnLimit ? ' (see max_output_bytes)' : '';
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

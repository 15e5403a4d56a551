/**
 * Runs one job of a task with `gateway`: stages the files, runs the op, fetches the outputs, and only then delivers
 * them. Outputs always come from one run. If that run's runner is lost before all outputs have arrived, the task runs
 * again.
 */

import type { GatewayContact } from '@reelhost/daemon/gateway/gateway-contact';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { jobFolder, outputDirOf } from '@reelhost/daemon/output/pieces';
import type { Engine } from '@reelhost/engine';
import { localJob } from '@reelhost/engine/internal';
import { fileErrorMessage, fullDiskCode, TASK_OP_PREFIX } from '@reelhost/protocol/internal';
import { type JsonObject, type RawJson, raw, type TaskContext, TaskError } from '@reelhost/sdk';
import { Delivery } from '../files/delivery.js';
import { slashAdvice } from '../files/job-files.js';
import { viewOf } from '../files/job-origin.js';
import { aliasOf, extensionOf, outFolderOf, outNameOf, plainName } from '../files/out-name.js';
import { pathOf } from '../files/path-arguments.js';
import type { InputTask } from './inputs/sent-inputs.js';
import type { RemoteRun, Sender } from './send.js';
import { taskErrorOf } from './sent-error.js';
import { findFiles, type SentFiles } from './sent-files.js';
import { SentOutput } from './sent-output.js';
import { fieldsOf, TaskReply, type TaskRequest, WHOLE_FOLDER } from './task-op.js';

const NO_FILE = 'args.file is missing; for jobs without a file, add inputs = [] to the [[task]]';

export interface SentTask extends InputTask {
  readonly name: string;
  readonly gateway: string;
  readonly tokenFile: string;
  readonly defaults: JsonObject;
  /** True if the task's configuration lacks the key `inputs`. */
  readonly needsFile: boolean;
  /** A host must have all these labels to get a job. */
  readonly labels: readonly string[];
  readonly maxOutputBytes: number;
  readonly replace: boolean | undefined;
  readonly sender: Sender;
  /**
   * Returns the object that tracks the gateway's last answer and its outages, which all jobs share. Call it before
   * `engine`, which passes that object to the engine client.
   */
  contact(job: TaskContext): Promise<GatewayContact>;
  /** @throws TaskError `token_missing` */
  engine(): Engine;
}

interface Run {
  readonly task: SentTask;
  readonly files: SentFiles;
  readonly request: TaskRequest;
  readonly delivery: Delivery | undefined;
  readonly output: SentOutput;
  readonly local: Awaited<ReturnType<typeof localJob>>;
}

/** @throws TaskError */
export async function runSent(task: SentTask, args: JsonObject, job: TaskContext): Promise<RawJson> {
  const output = new SentOutput(task.name, job);
  const unwatch = (await task.contact(job)).watch((outage) => output.reportOutage(outage));
  const sent = sendAndDeliver(task, args, job, output).finally(unwatch);
  const { resultJson, error, isCommand } = await sent.catch((cause: unknown) => {
    job.signal.throwIfAborted();
    const { code, message, final, details: own } = taskErrorOf(cause, task, output.host);
    // Mark standard output as unknown, so that a dependent job does not mistake the missing output for an empty one.
    const details = { ...own, stdoutUnknown: true, sentTo: task.gateway };
    throw new TaskError(code, message, { final, cause, details });
  });
  if (error === undefined) return raw(resultJson);
  const { type, message, retryable, details } = error;
  // Add the runner's name only to the error of a command task. The message of any other executor stays unchanged,
  // because a program may parse it.
  const place = isCommand === true ? `on ${output.host}: ` : '';
  throw new TaskError(type, place + message, {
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
  const { out: givenOut, ...given } = { ...task.defaults, ...args };
  const out = givenOut === undefined ? undefined : pathOf('out', givenOut, job.cwd);
  if (task.needsFile && given['file'] === undefined) throw new TaskError('invalid_args', NO_FILE, { final: true });
  const { files, values } = await findFiles(task, given, out, job);
  const request = { ...files.request, out: out && (plainName(outNameOf(out)) || WHOLE_FOLDER), values };
  const delivery = out === undefined ? undefined : new Delivery(out, files.guard, job, task.replace);
  try {
    await delivery?.prepare();
    const stateDir = stateDirOf(job.terms);
    const folderOf = (id: string): string | undefined => stateDir && jobFolder(outputDirOf(stateDir), id);
    const local = await localJob(job, (id) => viewOf(task.socket, id), folderOf);
    const sent = await task.sender.send(remoteRunOf({ task, files, request, delivery, output, local }), job);
    const reply = out === undefined ? sent : withRealName(sent, outNameOf(out));
    output.write(reply);
    output.warn(files.warnings);
    job.signal.throwIfAborted();
    const { error } = reply;
    if (error !== undefined) {
      const note = fieldsOf(error.details)['exitCode'] === undefined ? '' : (files.failureNote ?? '');
      const message = error.message + note + (await slashAdvice(out, job.signal));
      return { ...reply, error: { ...error, message } };
    }
    if (reply.exitCode !== 0) return reply;
    output.checkLeftovers(reply, out && outNameOf(out));
    const replaced = (await delivery?.commit()) ?? [];
    output.warn(replaced);
    output.keepWarnings(reply);
    return withResultWarnings(reply, replaced);
  } catch (cause) {
    if (out === undefined || fullDiskCode(cause) === undefined) throw cause;
    throw new TaskError('disk_full', `on this host, in ${outFolderOf(out)}: ${fileErrorMessage(cause)}`, { cause });
  } finally {
    files.release();
    await delivery?.discard().catch(() => undefined);
  }
}

function remoteRunOf({ task, files, request, delivery, output, local }: Run): RemoteRun {
  const op = TASK_OP_PREFIX + task.name;
  const name = files.name === undefined ? task.name : `${task.name} ${files.name}`;
  const requires = { ops: [op], ...(task.labels.length > 0 && { labels: task.labels }) };
  return {
    op,
    engine: () => task.engine(),
    options: { name, requires, maxOutputBytes: task.maxOutputBytes, ...local },
    output,
    stage: (session) => files.stage(session),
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

/** Replaces the alias that `out` had on the runner with its real name in errors and warnings, which the user reads. */
function withRealName(reply: TaskReply, out: string): TaskReply {
  const alias = aliasOf(out);
  if (alias === undefined) return reply;
  const stem = out.slice(0, out.length - extensionOf(out).length);
  const rename = (text: string): string => text.replaceAll(alias, () => stem);
  const { error, ignored, warnings, stderr } = reply;
  return {
    ...reply,
    ...(error && { error: { ...error, message: rename(error.message) } }),
    ignored: ignored.map(rename),
    warnings: warnings.map(rename),
    stderr: rename(stderr),
  };
}

/** Adds warnings to a command's result. An executor's result stays untouched, because its author defines its fields. */
function withResultWarnings(reply: TaskReply, added: readonly string[]): TaskReply {
  if (reply.isCommand !== true || added.length === 0) return reply;
  const result = fieldsOf(JSON.parse(reply.resultJson));
  const warnings = [result['warnings'] ?? [], added].flat();
  return { ...reply, resultJson: JSON.stringify({ ...result, warnings }) };
}

function isJson(text: string): boolean {
  try {
    return raw(text) !== undefined;
  } catch {
    return false;
  }
}

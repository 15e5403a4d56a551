/**
 * Runs one op `task.NAME` on the offering host: checks what the gateway asks for, runs the task, and lists its outputs.
 * The task is a step of the op, so the broker ends the task whenever the op ends, whether by a cancel, a hand-back or a
 * crash.
 */
import { join } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import type { Offer } from '@reelhost/daemon/tasks/offers';
import { fullDiskCode, TASK_OP_PREFIX } from '@reelhost/protocol/internal';
import { type BrokerClient, type JsonObject, readSessionOrder, type TaskContext, TaskError } from '@reelhost/sdk';
import { parseArgs } from '@reelhost/session-ops/ops/op';
import { SESSION_OPTIONS } from '@reelhost/session-ops/options';
import {
  findBreach,
  hostDiskFull,
  hostRoom,
  refusesWrites,
  type SessionBounds,
} from '@reelhost/session-ops/session/disk-usage';
import { copyFolderIn } from '../files/copy-folder.js';
import { outNameOf } from '../files/out-name.js';
import type { BlockedTasks } from './blocked-tasks.js';
import { fingerprintInputs } from './input-changes.js';
import { prepareInputs } from './inputs/offered-inputs.js';
import { endOf } from './offered-end.js';
import { collectOutputs, collectStreams, flushRun } from './offered-outputs.js';
import { allowedValues } from './offered-values.js';
import { awaitStep } from './step-watch.js';
import { TaskRequest } from './task-op.js';

/** @throws TaskError with one of the error codes that an op can report to the gateway */
export async function runOffered(
  offers: readonly Offer[],
  client: BrokerClient,
  blocked: BlockedTasks,
  args: JsonObject,
  job: TaskContext,
): Promise<JsonObject> {
  const order = readSessionOrder(args);
  if (typeof order === 'string') throw new TaskError('invalid_args', order);
  const offer = offers.find(({ task }) => TASK_OP_PREFIX + task === order.op);
  if (offer === undefined) throw new TaskError('unsupported_op', 'this host does not offer that task');
  if (args['ownGateway'] !== true || job.isForeign)
    throw new TaskError('offer_refused', 'this host runs offered tasks only for a reelhost gateway');
  const request = parseArgs(TaskRequest, order.args);
  const values = allowedValues(offer, request.values);
  const sessionDir = job.sessionDir ?? '';
  const totalBytes = Number(SESSION_OPTIONS['session-quota-bytes'].initial);
  const bounds: SessionBounds = {
    totalBytes,
    isTotalFixed: true,
    isOwnFolder: true,
    fileBytes: order.session.maxOutputBytes ?? totalBytes,
    entries: Number(SESSION_OPTIONS['session-max-files'].initial),
    hostReserveBytes: job.terms.hostReserveBytes,
  };
  try {
    // Each run gets a new folder, so that a sender never mixes the files of two runs.
    const home = `task-${crypto.randomUUID()}`;
    const written = join(sessionDir, home, 'run');
    const place = { sessionDir, home, cwd: join(written, 'work'), outDir: join(written, 'out') };
    const copies = copyFolderIn(sessionDir, home);
    const inputs = await prepareInputs(offer, request, copies, job);
    const fingerprints = await fingerprintInputs(copies);
    makePrivateFolder(place.cwd);
    makePrivateFolder(place.outDir);
    const step = await client.enqueue({
      task: offer.task,
      args: { ...values, ...inputs.args, ...(request.out !== undefined && { out: join(place.outDir, request.out) }) },
      cwd: inputs.cwd ?? place.cwd,
      parent: job.jobId,
      step: offer.task,
      // Do not retry on this host, where the failed attempt's files remain. A retry by the sender gets an empty folder.
      retries: 0,
      timeoutMs: Number.POSITIVE_INFINITY,
    });
    // If the program starts among its inputs, it may write there too, so watch the size of the run's whole folder.
    const watched = inputs.cwd === undefined ? written : join(sessionDir, home);
    const outcome = await awaitStep(client, step, job, watched, inputs.widen(bounds), blocked.watch(offer.task));
    const end = endOf(outcome);
    if (end.exitCode !== 0) await requireDiskSpace(sessionDir, bounds);
    const breach = await findBreach(written, bounds, new Map());
    if (breach !== undefined) throw breach;
    const files =
      end.exitCode === 0 && (await collectOutputs(place, request.out && outNameOf(request.out), fingerprints));
    const roomBytes = (files ? files.outputs : []).reduce(
      (room, { file }) => room - (file?.bytes ?? 0),
      bounds.fileBytes,
    );
    const ended = { jobId: step.jobId, outcome, isCommand: offer.isCommand === true, roomBytes };
    const streams = await collectStreams(place, ended, job.terms);
    await flushRun(place);
    return { ...end, ...files, ...streams, ...(offer.isCommand && { isCommand: true }) } as JsonObject;
  } catch (cause) {
    job.signal.throwIfAborted();
    if (cause instanceof TaskError) throw cause;
    const full = fullDiskCode(cause);
    const code = full ?? (cause as NodeJS.ErrnoException).code ?? 'unexpected';
    const isFull = full !== undefined || code === 'disk_full';
    throw new TaskError(isFull ? 'disk_full' : 'internal_error', `${offer.task} could not run (${code})`, {
      retryable: true,
      cause,
    });
  }
}

/** Throws `disk_full` if this host's disk is full, because a program that failed here may succeed on another host. */
async function requireDiskSpace(folder: string, { hostReserveBytes }: SessionBounds): Promise<void> {
  if ((await hostRoom(folder, hostReserveBytes)) < 0 || (await refusesWrites(folder)))
    throw hostDiskFull(hostReserveBytes);
}

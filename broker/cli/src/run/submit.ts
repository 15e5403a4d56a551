/** Submits a local user's ffmpeg command to the host, for `run` and `watch`. */

import { randomBytes } from 'node:crypto';
import { basename } from 'node:path';
import { freeChunks, jobsWithChunks, removeChunks } from '@reelhost/daemon/contracts/kept-chunks';
import {
  type FoundFile,
  jobFile,
  LOCAL_RUN_TASK,
  type LocalPipes,
  type PresetOrder,
  removeLocalOrder,
  writeLocalOrder,
} from '@reelhost/daemon/contracts/local-run';
import { passedVariables } from '@reelhost/daemon/contracts/run-variables';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { isInterruptedStep } from '@reelhost/protocol/internal';
import type { BrokerClient, JobHandle } from '@reelhost/sdk';
import { codeOf, inspect, requireStateDir } from '../client/connect/connection.js';
import { clearFleetOf } from '../client/jobs/cancelled-encode.js';
import type { JobOptions } from '../client/jobs/job-options.js';
import { enqueueJob } from '../client/jobs/unconfirmed-job.js';
import type { StepSignals } from '../client/steps/step-signals.js';
import type { Distribution } from './distribution.js';

/** What to run, and where. */
export interface Command extends Distribution {
  /** The words after `ffmpeg`. */
  readonly argv: readonly string[];
  readonly cwd: string;
  readonly unchecked?: boolean;
  readonly found?: FoundFile;
  readonly preset?: PresetOrder | undefined;
  readonly allowDamaged?: boolean | undefined;
  readonly pipes?: LocalPipes | undefined;
  readonly ffmpeg?: string | undefined;
}

/**
 * Writes the order and enqueues the job. Submitting the same id twice makes only one job. For a step, the broker may
 * return the job of an earlier run of that step.
 * @throws CommandError, BrokerError
 */
export async function submit(
  client: BrokerClient,
  { argv, unchecked = false, token, ...command }: Command,
  id: string,
  options: JobOptions,
  signals?: StepSignals,
): Promise<JobHandle> {
  const user = { umask: process.umask(), gid: process.getegid?.(), variables: passedVariables(unchecked) };
  const { priority, uses, exclusive, timeoutMs } = options;
  const terms = { priority, uses, exclusive, timeoutMs };
  writeLocalOrder(requireStateDir(client), id, {
    schema: 'reelhost.run/1',
    argv,
    unchecked,
    ...command,
    ...user,
    terms,
  });
  if (token !== undefined) writeWhole(jobFile(requireStateDir(client), id, 'token'), token, { flush: true });
  await freeChunksOfFailedDuplicates(client, { ...command, argv });
  const replaceable = options.step === undefined ? [] : await endedWithChunks(client, { ...command, argv });
  const args = { title: titleOf(argv) };
  const discardOrder = (): void => removeLocalOrder(requireStateDir(client), id);
  try {
    signals?.cover(id);
    const job = await enqueueJob(client, { ...options, id, task: LOCAL_RUN_TASK, args });
    signals?.follow(job);
    if (job.jobId !== id) discardOrder();
    await removeReplacedChunks(client, replaceable);
    return job;
  } catch (error) {
    if (codeOf(error) === 'step_rejected') discardOrder();
    await signals?.release(error);
    throw error;
  }
}

/**
 * Marks the chunks of failed jobs with the same command as free, so that the new job can take them over. A failed job
 * cannot be relied on to mark them itself, because it may have crashed, or had a full disk.
 */
async function freeChunksOfFailedDuplicates(client: BrokerClient, command: Command): Promise<void> {
  for (const id of jobsWithChunks(requireStateDir(client), command)) {
    if ((await endOf(client, id)) === 'failed') freeChunks(requireStateDir(client), id);
  }
}

/**
 * Returns whether a job has failed, was cancelled, or neither. An interrupted step, such as one that the broker
 * cancelled because its parent's attempt ended, counts as failed.
 */
async function endOf(client: BrokerClient, id: string): Promise<'failed' | 'cancelled' | undefined> {
  const job = (await inspect(client, 'job', { id }).catch(() => undefined))?.data;
  if (job?.state === 'discarded' || isInterruptedStep(job?.error)) return 'failed';
  return job?.state === 'cancelled' ? 'cancelled' : undefined;
}

/**
 * Lists the failed and cancelled jobs that have chunks, as pairs of the job's id and whether a new job for `command`
 * will take over those chunks.
 */
async function endedWithChunks(client: BrokerClient, command: Command): Promise<[string, boolean][]> {
  const duplicates = jobsWithChunks(requireStateDir(client), command);
  const ended: [string, boolean][] = [];
  for (const id of jobsWithChunks(requireStateDir(client))) {
    const end = await endOf(client, id);
    if (end !== undefined) ended.push([id, end === 'failed' && duplicates.includes(id)]);
  }
  return ended;
}

/**
 * Removes the chunks and the gateway's files of those jobs in `ended` that the broker has removed, as it does when a
 * new step replaces them. No later retry or cancel can clean up after such a job. Chunks that the new job takes over
 * stay.
 */
async function removeReplacedChunks(client: BrokerClient, ended: readonly [string, boolean][]): Promise<void> {
  for (const [id, isTakenOver] of ended) {
    const refusal = await client.status(id).then(() => undefined, codeOf);
    if (refusal !== 'job_expired') continue;
    if (!isTakenOver) await removeChunks(requireStateDir(client), id);
    await clearFleetOf(client, requireStateDir(client), id);
  }
}

export function newJobId(): string {
  return randomBytes(16).toString('hex');
}

/** Builds a title such as `ffmpeg in.mov → out.mp4`. It assumes that the last word is the output. */
export function titleOf(argv: readonly string[]): string {
  const input = argv[argv.indexOf('-i') + 1] ?? '';
  return `ffmpeg ${basename(input)} → ${basename(argv.at(-1) ?? '')}`.slice(0, 200);
}

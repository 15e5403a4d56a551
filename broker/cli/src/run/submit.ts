/** Submits a local user's ffmpeg command to the host, for `run` and `watch`. */

import { randomBytes } from 'node:crypto';
import { basename } from 'node:path';
import { freeChunks, jobsWithChunks } from '@reelhost/daemon/contracts/kept-chunks';
import {
  type FoundFile,
  jobFile,
  LOCAL_RUN_TASK,
  type LocalPipes,
  type PresetOrder,
  readLocalOrder,
  removeLocalOrder,
  writeLocalOrder,
} from '@reelhost/daemon/contracts/local-run';
import { passedVariables } from '@reelhost/daemon/contracts/run-variables';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { isInterruptedStep } from '@reelhost/protocol/internal';
import type { BrokerClient, JobHandle } from '@reelhost/sdk';
import { codeOf, inspect, requireStateDir } from '../client/connect/connection.js';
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
  await freeChunksOfFailedDuplicates(client, { ...command, argv }, id);
  const args = { title: titleOf(argv) };
  const discardOrder = (): void => removeLocalOrder(requireStateDir(client), id);
  try {
    signals?.cover(id);
    const job = await enqueueJob(client, { ...options, id, task: LOCAL_RUN_TASK, args });
    signals?.follow(job);
    if (job.jobId !== id) discardOrder();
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
async function freeChunksOfFailedDuplicates(client: BrokerClient, command: Command, successor: string): Promise<void> {
  const stateDir = requireStateDir(client);
  for (const id of jobsWithChunks(stateDir, command)) {
    const job = (await inspect(client, 'job', { id }).catch(() => undefined))?.data;
    // An interrupted step counts as failed. So does a step that was replaced by one that has not taken the chunks.
    if (job?.state === 'discarded' || isInterruptedStep(job?.error) || readLocalOrder(stateDir, id) === null)
      freeChunks(stateDir, id, successor);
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

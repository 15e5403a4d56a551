/** Writes the order of a local user's ffmpeg command, for `run`, `rerun` and `watch`. */

import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { basename } from 'node:path';
import { freeChunks, jobsWithChunks } from '@reelhost/daemon/encodes/kept-chunks';
import {
  type FoundFile,
  jobFile,
  LOCAL_RUN_TASK,
  type LocalPipes,
  type LocalRunOrder,
  type PresetOrder,
  readLocalOrder,
  writeLocalOrder,
} from '@reelhost/daemon/encodes/local-run';
import { passedVariables } from '@reelhost/daemon/encodes/run-variables';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { isInterruptedStep, isOperatorCancel } from '@reelhost/protocol/internal';
import type { BrokerClient, EnqueueRequest, JobHandle } from '@reelhost/sdk';
import { inspect, requireStateDir } from '../client/connect/connection.js';
import type { JobOptions } from '../client/jobs/job-options.js';
import { enqueueJob } from '../client/jobs/unconfirmed-job.js';
import type { Distribution } from './distribution.js';

/** What to run, and where. */
export interface Command extends Distribution, Partial<Pick<LocalRunOrder, 'umask' | 'gid' | 'variables'>> {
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

/** Submits a watched file. Submitting the same id twice makes only one job. @throws CommandError, BrokerError */
export async function submit(
  client: BrokerClient,
  command: Command,
  id: string,
  options: JobOptions,
): Promise<JobHandle> {
  const handle = await enqueueJob(client, await writeOrder(client, command, id, options));
  // Take the token back if the job had already succeeded, because the broker removes one only at that moment.
  if (handle.job?.state === 'completed') rmSync(jobFile(requireStateDir(client), id, 'token'), { force: true });
  return handle;
}

/** Writes the order of the job `id`. @returns the request that enqueues the job */
export async function writeOrder(
  client: BrokerClient,
  { token, ...command }: Command,
  id: string,
  options: JobOptions,
): Promise<EnqueueRequest & { readonly id: string }> {
  const stateDir = requireStateDir(client);
  const { argv, unchecked = false } = command;
  const user = { umask: process.umask(), gid: process.getegid?.(), variables: passedVariables(unchecked) };
  const { priority, uses, exclusive, timeoutMs } = options;
  const terms = { priority, uses, exclusive, timeoutMs };
  writeLocalOrder(stateDir, id, { schema: 'reelhost.run/1', ...user, ...command, unchecked, terms });
  if (token !== undefined) writeWhole(jobFile(stateDir, id, 'token'), token, { flush: true });
  await freeChunksOfFailedDuplicates(client, command, id);
  return { ...options, id, task: LOCAL_RUN_TASK, args: { title: titleOf(argv) } };
}

/**
 * Marks the chunks of failed jobs with the same command as free, so that the new job can take them over. A failed job
 * cannot be relied on to mark them itself, because it may have crashed, or had a full disk.
 */
async function freeChunksOfFailedDuplicates(client: BrokerClient, command: Command, successor: string): Promise<void> {
  const stateDir = requireStateDir(client);
  for (const id of jobsWithChunks(stateDir, command)) {
    const job = (await inspect(client, 'job', { id }).catch(() => undefined))?.data;
    const hasFailed = job?.state === 'discarded' || isInterruptedStep(job?.error) || isOperatorCancel(job?.error);
    // A step that was replaced by one that has not taken the chunks counts as failed too.
    if (hasFailed || readLocalOrder(stateDir, id) === null) freeChunks(stateDir, id, successor);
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

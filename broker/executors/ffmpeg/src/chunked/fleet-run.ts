/** Sends a command or a preset to a gateway's runners, and leaves the outputs in the job's work folder. */

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import type { StepKind } from '@reelhost/chunked/internal';
import { type GatewayOrder, jobFile, type LocalRunOrder, removeLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { isDiskError } from '@reelhost/daemon/fs/disk-errors';
import { readFailureOf, readSettingsFile } from '@reelhost/daemon/fs/settings-file';
import { GatewayContact } from '@reelhost/daemon/gateway/gateway-contact';
import {
  Cancelled,
  type EncodeOptions,
  type EncodeRequest,
  type EncodeResult,
  Engine,
  EngineError,
  MediaRejected,
  ProgramFailed,
  StoreFailed,
  withCa,
} from '@reelhost/engine';
import { CONTACT, discardEncode, localJob, withFolderCheck } from '@reelhost/engine/internal';
import { MediaError } from '@reelhost/media';
import { type JsonObject, TaskError } from '@reelhost/sdk';
import { onlyHolds } from '@reelhost/session-ops/process/work-hold';
import { isExcusedStep } from '../local/disk-failures.js';
import { realPath } from '../local/local-names.js';
import { requireOutFolder } from '../local/out-folder.js';
import type { LocalJob, PreparedCommand } from '../local/own-command.js';
import { type PresetEnd, presetFailure, reportOf } from '../local/preset-run.js';
import { failure } from '../local/refusals.js';
import type { Coordinator, Workplace } from './coordinator.js';
import { FleetOutputs } from './fleet-outputs.js';
import { SIGNALLED, type StepEnd } from './step-jobs.js';

export interface FleetJob {
  readonly coordinator: Coordinator;
  readonly command: PreparedCommand;
  readonly gateway: GatewayOrder;
  checkInput(): void;
  /** Runs a local job in this process, without the broker. */
  runHere(job: LocalJob): Promise<JsonObject>;
}

/** The codes of network or fleet faults. They are retryable, because they say nothing about the video. */
const PASSING = ['gateway_away', 'store_failed', 'session_lost', 'no_runner'];
const UNAUTHORIZED = 401;
const TRY_AGAIN_MS = 5_000;
/**
 * The name of a marker file in the folder of chunks. It shows that a runner has taken work from this job, so the
 * gateway's address and token were right.
 */
const REACHED = 'reached';
/**
 * The kinds of part that the coordinator runs itself, because runners would idle while these waited in the broker's
 * queue. A `cut` only copies one chunk's packets, and no chunk can start before the audio `scan` has ended.
 */
const AT_ONCE: readonly (StepKind | undefined)[] = ['cut', 'scan'];

/** @throws TaskError */
export async function runOnFleet(fleet: FleetJob): Promise<PresetEnd> {
  const { coordinator, command } = fleet;
  const { argv, preset } = coordinator.job.order;
  const { verdict, renamed, run } = command;
  const startedAt = performance.now();
  const workplace = coordinator.open(command);
  const outputs = await FleetOutputs.open(workplace.folder, command);
  let result = outputs.recover();
  if (result === undefined) {
    const [input, output] = [verdict.inputs, verdict.outputs].map(([name = '']) => realPath(renamed.names, name));
    const files = { input: input ?? '', output: output ?? '' };
    const request =
      preset === undefined ? { argv } : { preset: preset.name, allowDamaged: preset.allowDamaged === true, ...files };
    const placeOutput = (path: string): string => outputs.place(path);
    // Check the output folder again, because a download may come hours later, and would create a missing folder. Name
    // a file in the folder of chunks, because that folder's parent may be the mount point, which always exists.
    const checkFolder = async (): Promise<void> => {
      await coordinator.disks.wait([workplace.folder]);
      requireOutFolder(coordinator.job.order, [join(workplace.folder, REACHED)]);
    };
    const local = await localJob(
      coordinator.job.context,
      (id) => coordinator.steps.viewOf(id),
      () => workplace.folder,
    );
    const options = { ...optionsOf(fleet, workplace), ...local, placeOutput };
    result = await withFolderCheck(checkFolder, () => encodeWithRetries(fleet, workplace, request, options));
    outputs.record(result);
  } else {
    if (result.fallback !== undefined) coordinator.inOnePiece(result.fallback);
    // Clear the job's files from the object store, because the earlier run may have been killed before it did so.
    // Ignore a failure, because delivering the outputs does not need the gateway.
    await clearFleet(coordinator.job, fleet.gateway, coordinator.job.context.jobId).catch(() => undefined);
  }
  await coordinator.modes.deliver(run.signal);
  fleet.checkInput();
  await outputs.handOver(result);
  coordinator.log(result.log);
  const report = { ...reportOf(result.notices), ...(result.chunks > 1 && { chunks: result.chunks }) };
  return { exitCode: 0, stderrTail: result.log, durationMs: Math.round(performance.now() - startedAt), report };
}

/**
 * Ends the gateway's work for the local job whose id is `of`, and removes that job's files from the object store.
 * @throws TaskError
 */
export async function clearFleet({ stateDir, context }: LocalJob, gateway: GatewayOrder, of: string): Promise<void> {
  try {
    await withCa(gateway.ca, () => discardEncode(accessOf(stateDir, of, gateway), of, context.signal));
  } catch (error) {
    throw error instanceof EngineError ? asTaskError(error) : error;
  }
}

function accessOf(stateDir: string, jobId: string, gateway: GatewayOrder): Parameters<typeof discardEncode>[0] {
  const { url, org, tokenFile = jobFile(stateDir, jobId, 'token') } = gateway;
  return { gateway: url, token: tokenIn(tokenFile), ...(org !== undefined && { orgId: org }) };
}

/**
 * Encodes on the fleet. It retries during an outage, because after a reboot or a sleep this job starts before the
 * network is up. It does so only if a runner has taken work from this job, or the gateway has answered this host since
 * the job was submitted.
 */
async function encodeWithRetries(
  fleet: FleetJob,
  workplace: Workplace,
  request: EncodeRequest,
  options: EncodeOptions,
): Promise<EncodeResult> {
  const { job, steps, reporter } = fleet.coordinator;
  // Ignore the gateway's answers from before the job was submitted. A job that is submitted during an outage then fails
  // soon, so that a script can fall back on this host.
  const submittedAt = await steps.submittedAt().catch(() => Date.now());
  const contact = new GatewayContact(job.stateDir, fleet.gateway.url, submittedAt);
  contact.watch((outage) => {
    reporter.outage = outage;
    // When the outage ends, clear `waitingForFleet` at once. The engine client clears it only a moment later, and until
    // then the job would still report that it waits for the fleet.
    if (outage === undefined) reporter.waitingForFleet = undefined;
  });
  for (;;) {
    const access = { ...accessOf(job.stateDir, job.context.jobId, fleet.gateway), [CONTACT]: contact };
    await fleet.coordinator.disks.wait();
    try {
      fleet.checkInput();
      const result = await withCa(fleet.gateway.ca, () => new Engine(access).encode(request, options));
      reporter.outage = undefined;
      return result;
    } catch (error) {
      if (!(error instanceof EngineError)) throw error;
      // If an upload could not read its local file, fail with that disk error, because the store is not at fault. The
      // engine client has already retried the upload as it does in an outage, for about eight minutes.
      if (error instanceof StoreFailed && isDiskError(error.cause)) throw error.cause;
      if (error instanceof ProgramFailed && 'argv' in request) fleet.coordinator.log(error.output);
      const hasWorked = hasReachedRunner(workplace) || (contact.outage !== undefined && contact.isKnown);
      if (!isOutage(error) || !hasWorked) throw asTaskError(error);
      showWait(fleet.coordinator, error.message);
      await wait(TRY_AGAIN_MS, undefined, { signal: job.context.signal });
    }
  }
}

function isOutage(error: EngineError): boolean {
  return error instanceof StoreFailed ? error.status === undefined : ['gateway_away', 'no_runner'].includes(error.code);
}

function hasReachedRunner({ folder }: Workplace): boolean {
  return existsSync(join(folder, REACHED));
}

function showWait({ reporter, modes }: Coordinator, why: string | undefined): void {
  reporter.waitingForFleet = why && `the fleet: ${why}`;
  modes.delegate();
}

/**
 * Fails the job if it needs an encoder or filter that neither a runner nor this host has, because the name is probably
 * a typo. If only this host has the encoder or filter, the job waits for a runner that has it too.
 */
function refuseUnknown(
  { services: { capabilities } }: LocalJob,
  missing: readonly { list: string; name: string }[],
): void {
  for (const { list, name } of missing) {
    const [kind, known] = list === 'filters' ? ['filter', capabilities.filters] : ['encoder', capabilities.encoders];
    if (known.length === 0 || known.includes(name)) continue;
    const message = `neither a connected runner nor this host has the ${kind} ${name}; check its spelling, or connect a runner that has it`;
    throw new TaskError('no_runner', message, { retryable: true });
  }
}

function optionsOf(fleet: FleetJob, workplace: Workplace): EncodeOptions {
  const { coordinator, command, checkInput } = fleet;
  const { job, reporter, steps, modes } = coordinator;
  const { cwd, chunkSec } = job.order;
  const { signal, jobId } = job.context;
  return {
    ...{ cwd, chunkSec, signal, group: jobId, workDir: workplace.folder },
    // Keep the chunks, so that a job that is killed before it delivers its output only has to join them again.
    keepChunks: true,
    tools: {
      ffprobe: coordinator.probeFor(command, checkInput),
      ffmpeg: (argv, stop = signal, kind) =>
        AT_ONCE.includes(kind)
          ? modes.whileBusy(() => runAtOnce(fleet, workplace.orderOf(argv), stop), stop)
          : steps.run(workplace.orderOf(argv), stop),
    },
    onFallback: (why) => coordinator.inOnePiece(why),
    onProgress(progress) {
      reporter.showChunks(progress);
      modes.delegate();
    },
    onWaiting: (why) => showWait(coordinator, why),
    onUnmet(_text, missing = []) {
      if (!hasReachedRunner(workplace)) refuseUnknown(job, missing);
    },
    onEvent(event) {
      modes.delegate();
      if (event.type === 'warning') coordinator.log(`warning: ${event.why}\n`);
      if (event.type !== 'opened') return;
      reporter.waitingForFleet = undefined;
      writeFile(join(workplace.folder, REACHED), '').catch(() => undefined);
    },
  };
}

async function runAtOnce(
  { coordinator: { job }, runHere }: FleetJob,
  order: LocalRunOrder,
  signal: AbortSignal,
): Promise<StepEnd> {
  const progress = onlyHolds(job.context.progress);
  const context = { ...job.context, jobId: randomBytes(16).toString('hex'), signal, progress };
  try {
    return {
      exitCode: 0,
      stderrTail: String((await runHere({ ...job, order, context, output: undefined }))['stderrTail']),
    };
  } catch (error) {
    if (!(error instanceof TaskError)) throw error;
    const stderrTail = String(error.details?.['stderrTail']);
    if (isExcusedStep(job.order, error.details)) return { exitCode: 1, stderrTail };
    if (error.code !== 'ffmpeg_failed') throw error;
    const exitCode = Number(error.details?.['exitCode']);
    if (SIGNALLED.includes(exitCode)) throw new TaskError('killed', 'ffmpeg was killed');
    return { exitCode, stderrTail };
  } finally {
    // The broker knows no job with this id, and so would not remove its files.
    removeLocalOrder(job.stateDir, context.jobId);
  }
}

function tokenIn(tokenFile: string): string {
  try {
    const token = readSettingsFile(tokenFile).trim();
    // Reject a token that is not printable ASCII here, because the HTTP client's error about an invalid header would
    // reveal the token.
    if (/^[ -~]+$/.test(token)) return token;
  } catch (cause) {
    throw new TaskError('token_missing', `the token file ${tokenFile} cannot be read (${readFailureOf(cause)})`, {
      cause,
    });
  }
  throw new TaskError('token_missing', `${tokenFile} must hold the token on one line`);
}

function asTaskError(cause: EngineError): TaskError {
  if (cause instanceof ProgramFailed) return failure(cause.exitCode, cause.output);
  if (cause instanceof MediaRejected && cause.cause instanceof MediaError) return presetFailure(cause.cause, '');
  if (cause instanceof Cancelled && cause.byOperator)
    return new TaskError(cause.code, cause.message, { final: true, details: { byOperator: true }, cause });
  // A wrong token is retryable, so that a watch does not mark every file as failed because of it.
  const retryable = PASSING.includes(cause.code) || cause.cause === UNAUTHORIZED;
  return new TaskError(cause.code, cause.message, { retryable, cause });
}

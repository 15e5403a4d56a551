/**
 * Runs a user's own ffmpeg command with the streams and environment that it would have in the user's shell. If its
 * standard input or output is piped, ffmpeg uses a socket of `reelhost run` directly, so a slow reader slows it down as
 * a pipe would. ffmpeg writes its progress to a separate file descriptor.
 */

import { once } from 'node:events';
import { appendFileSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import type { LocalRunOrder } from '@reelhost/daemon/encodes/local-run';
import { withCards } from '@reelhost/daemon/gpus/cuda-variables';
import { EARLIER_LINES } from '@reelhost/daemon/output/reader';
import type { OutputWriter } from '@reelhost/daemon/output/writer';
import { hasProcessEnded } from '@reelhost/daemon/platform/processes';
import { failureReason } from '@reelhost/media';
import { type JsonObject, TaskError } from '@reelhost/sdk';
import { endedByStopSignal, interruptIfStopping } from '@reelhost/sdk/internal';
import { abortReason, type OpRun } from '@reelhost/session-ops/ops/op';
import { type ChildRequest, PROGRESS_FD, runChild } from '@reelhost/session-ops/process/child';
import { yieldSessions, yieldToOthers } from '@reelhost/session-ops/process/kernel-limits';
import type { PeakMemory } from '@reelhost/session-ops/process/memory-sampler';
import type { ProgramEnd, ProgramRequest } from '@reelhost/session-ops/process/program';
import type { LocalContext } from '@reelhost/session-ops/serve';
import type { ArgvAllowance } from '../core/argv/check.js';
import { STREAM_OUTPUTS } from '../core/argv/local-policy.js';
import { devicesFor, gpuProblem } from '../ops/gpu-access.js';
import { followFfmpeg, STDERR_TAIL_BYTES } from '../ops/media-ops.js';
import { withRebuiltArgv } from '../ops/rebuilt-argv.js';
import type { MediaServices } from '../ops/services.js';
import type { ShownFile } from '../sandbox/sandbox.js';
import { CommandLog } from './command-log.js';
import { executeChecked } from './disk-failures.js';
import { throwIfStoppedEarly } from './early-stop.js';
import { withLinkedInputs } from './linked-inputs.js';
import { realPath } from './local-names.js';
import { type RenamedArgv, withTypedNames } from './names.js';
import { withUmask } from './permissions.js';
import type { PresetEnd as CommandEnd } from './preset-run.js';
import { RecordingStop } from './recording.js';
import { gpuFailure, otherProgram } from './refusals.js';
import { userReads, userVariables } from './user-environment.js';

/** A job of `run` or `watch`. */
export interface LocalJob {
  readonly order: LocalRunOrder;
  readonly stateDir: string;
  readonly context: LocalContext;
  readonly services: MediaServices;
  /** Undefined for a part that runs inside its coordinator, and so is no job of the broker. */
  readonly output: OutputWriter | undefined;
  readonly peak?: PeakMemory;
}

/** A validated command in its work folder. */
export interface PreparedCommand {
  readonly verdict: ArgvAllowance;
  readonly renamed: RenamedArgv;
  readonly shown: readonly ShownFile[];
  /** The folder of the links to the inputs, if the work folder cannot hold links; see linked-inputs.ts. */
  readonly links: string | undefined;
  readonly run: OpRun<MediaServices>;
}

type Sinks = Required<Pick<ChildRequest, 'onStdout' | 'onStderr' | 'stdio'>> & Pick<ProgramRequest, 'onStarted'>;

interface Launch {
  readonly meter: ReturnType<typeof followFfmpeg>;
  readonly typed?: ReadonlyMap<string, string>;
  readonly progressFile?: string | undefined;
  readonly notices?: readonly JsonObject[];
  start(sinks: Sinks): Promise<ProgramEnd>;
}

/** ffmpeg gets no time limit from the executor. The broker's limit applies, and pauses while the job is suspended. */
const NO_LIMIT = 0;
const PROGRESS = `pipe:${PROGRESS_FD}`;
/** Maps /dev/stdin and the like to descriptors, because the streams are sockets, which cannot be opened by path. */
const DEVICES = new Map(['stdin', 'stdout', 'stderr'].map((name, fd) => [`/dev/${name}`, `pipe:${fd}`]));

/** Runs the command in the sandbox. @throws TaskError stream_lost, ffmpeg_failed for a GPU problem of the host, and those of `executeChecked` */
export async function runOwnCommand(job: LocalJob, command: PreparedCommand): Promise<CommandEnd> {
  const { order, services } = job;
  const { verdict, renamed, shown, links } = command;
  const stop = command.run.keepsFiles === true ? new RecordingStop(command.run.signal, services.hold) : undefined;
  const run = stop === undefined ? command.run : { ...command.run, signal: stop.signal };
  const { global, files } = verdict.model;
  const devices = devicesFor(verdict.model, services.gpu, true);
  const target = global.findLast(({ name }) => name === 'progress')?.words[1];
  const isStreamed = target !== undefined && STREAM_OUTPUTS.has(target);
  // Write a progress file directly to its final path, because another program reads it while ffmpeg runs.
  const progressFile = target === undefined || isStreamed ? undefined : realPath(renamed.names, target);
  if (progressFile !== undefined) withUmask(order.umask, () => writeFileSync(progressFile, ''));
  const additions = {
    progress: !isStreamed && PROGRESS,
    vaapiDevice: devices?.vaapiDevice,
    qsvDevice: devices?.qsvDevice,
  };
  // Add -y if the command names /dev/null, because ffmpeg would ask before overwriting it. This is safe, because the
  // work folder has no old outputs.
  const isForced = files.some(({ name }) => name === '/dev/null') && !global.some(({ name }) => name === 'n');
  const notices = verdict.notices.map((message) => ({ code: 'option_replaced', message }));
  if (devices === undefined && files.some(({ options }) => options.some(({ name }) => name === 'hwaccel')))
    notices.push({ code: 'no_gpu', message: '-hwaccel gets the GPU only beside a GPU encoder, or with --unchecked' });
  const { ffmpeg, version } = services.programs;
  const model = withLinkedInputs(verdict.model, links, version);
  const variables = variablesOf(job);
  const reads = await userReads(order.variables ?? {}, ffmpeg, verdict);
  // Expose the folder that holds the links to the inputs, because ffmpeg lists it for a glob pattern.
  if (links !== undefined) reads.push(links);
  const execute = executeChecked({
    files: model.files,
    nameOf: (text) => withTypedNames(text, renamed),
    allowDamaged: order.allowDamaged,
    onExcused: (message) => notices.push({ code: 'input_damaged', message }),
  });
  const end = await attend(job, {
    meter: followFfmpeg(renamed.argv, verdict.expectedDurationUs, run),
    typed: renamed.typed,
    progressFile,
    notices,
    start: (sinks) =>
      withRebuiltArgv({ ...verdict, model }, additions, services, (argv, scripts) => {
        const parts = { files: shown, devices, reads: [...reads, ...scripts], variables };
        const start = (own: Sinks): Promise<ProgramEnd> =>
          execute('ffmpeg', isForced ? ['-y', ...argv] : argv, NO_LIMIT, run, own, parts);
        return stop === undefined ? start(sinks) : stop.around(sinks, start);
      }),
  });
  const problem = end.exitCode === 0 ? undefined : await gpuProblem(verdict.model, services, true, order.variables);
  if (problem !== undefined) throw gpuFailure(end.exitCode, withTypedNames(end.stderrTail, renamed), problem);
  return end;
}

/** Runs the command without validator, sandbox and work folder. */
export function runAsTyped(job: LocalJob): Promise<CommandEnd> {
  const { order, context, services } = job;
  const added = services.programs.wrappers?.ffmpeg?.argv ?? [];
  const run = { progress: context.progress, services, sessionDir: order.cwd };
  const program = services.programs.ffmpeg;
  const variables = Object.entries({ ...services.environment, ...variablesOf(job) });
  const child = {
    program,
    argv: [
      ...added,
      '-nostdin',
      '-hide_banner',
      '-progress',
      PROGRESS,
      ...order.argv.map((word) => DEVICES.get(word) ?? word),
    ],
    cwd: order.cwd,
    env: Object.fromEntries(variables.filter((entry): entry is [string, string] => entry[1] !== undefined)),
    umask: order.umask,
    marker: services.nextMarker(),
    signal: context.signal,
  };
  const start = async (sinks: Sinks): Promise<ProgramEnd> => {
    let endHold = (): void => undefined;
    let endSampling: (() => void) | undefined;
    const onStarted: ChildRequest['onStarted'] = (pid, _stop, tree) => {
      yieldToOthers(pid, services.priority);
      yieldSessions([pid], services.priority);
      endHold = services.hold.attend(tree, { ...run, timeLimitMs: Number.POSITIVE_INFINITY });
      endSampling = job.peak?.watch(tree);
      sinks.onStarted?.(tree);
    };
    const end = await runChild({ ...child, ...sinks, onStarted }, services.guardian);
    endHold();
    endSampling?.();
    if (end.kind === 'not_started') throw new TaskError('ffmpeg_unavailable', `ffmpeg cannot be started (${end.code})`);
    const isInterrupted = endedByStopSignal('ffmpeg', end) && (await interruptIfStopping(context.signal));
    if (end.stopped !== null || isInterrupted) throw abortReason(context.signal);
    return end;
  };
  return attend(job, { meter: followFfmpeg(order.argv, undefined, run), start });
}

/**
 * Returns the environment variables that override the executor's. As in a shell, those of a wrapper script override the
 * user's.
 */
function variablesOf({
  order,
  context,
  services: { programs },
}: LocalJob): Readonly<Record<string, string | undefined>> {
  const own = { ...userVariables(order.variables, programs.ffmpeg), ...withCards({}, context) };
  return { ...own, ...programs.wrappers?.ffmpeg?.variables };
}

async function attend({ order, context, services, output }: LocalJob, launch: Launch): Promise<CommandEnd> {
  const { meter, progressFile } = launch;
  const { pipes } = order;
  const log = new CommandLog(output, launch.typed ?? new Map());
  const follow = `reelhost follow ${context.jobId.slice(0, 8)}`;
  let stdin: Socket | undefined;
  let stdout: Socket | undefined;
  try {
    stdin = await openPipe(pipes?.stdin);
    stdout = await openPipe(pipes?.stdout);
    let hasProgress = false;
    let hasStdout = false;
    const onProgress = (chunk: Buffer): void => {
      hasProgress = true;
      meter.onStdout(chunk);
      if (progressFile !== undefined) appendProgress(progressFile, chunk);
    };
    const { exitCode, durationMs } = await launch.start({
      stdio: { stdin, stdout, onProgress },
      onStarted: meter.onStarted,
      onStdout(chunk) {
        hasStdout = true;
        output?.write('stdout', chunk);
      },
      onStderr(chunk) {
        meter.onStderr(chunk);
        log.feed(chunk);
      },
    });
    if (!hasProgress) await throwIfStoppedEarly(order.argv, context.signal);
    // Fail if the `reelhost run` that fed standard input has died, because ffmpeg takes that for the end of the input.
    if (pipes?.stdin !== undefined && hasProcessEnded(pipes.pid, pipes.mark)) throw streamLost();
    // Flush the saved output, because the job's result points to it, and a chunked encode checks each part's log.
    await output?.flush();
    const pointer = log.bytes > STDERR_TAIL_BYTES ? `${EARLIER_LINES} the job's output; see: ${follow}]\n` : '';
    const notices = [...(launch.notices ?? []), ...otherProgram(order, services.programs)];
    const notice = (code: string, message: string): unknown => notices.push({ code, message });
    if (log.damage !== undefined)
      notice('ffmpeg_errors', `ffmpeg reported errors: ${failureReason(log.damage) ?? log.damage}`);
    if (output?.problem !== undefined) notice('log_cut', `a part of ffmpeg's log is not kept: ${output.problem}`);
    if (hasStdout) notice('stdout_saved', `ffmpeg has written to standard output; to get that, run: ${follow} > FILE`);
    return { exitCode, durationMs, stderrTail: pointer + meter.end(exitCode), report: { notices } };
  } finally {
    log.end();
    stdin?.destroy();
    stdout?.destroy();
  }
}

function appendProgress(path: string, chunk: Buffer): void {
  try {
    appendFileSync(path, chunk, { mode: 0o600 });
  } catch {
    // As in ffmpeg itself, a progress file that cannot be written does not fail the encode.
  }
}

/**
 * Connects to the socket through which `reelhost run` passes its standard input or output. The socket accepts only one
 * connection, so a restarted job fails instead of repeating or skipping bytes.
 */
async function openPipe(path: string | undefined): Promise<Socket | undefined> {
  if (path === undefined) return undefined;
  // Pause the socket at once, because a byte that Node reads is lost to ffmpeg.
  const socket = connect(path).pause();
  await once(socket, 'connect').catch((cause: unknown) => {
    throw streamLost(cause);
  });
  return socket.on('error', () => undefined);
}

function streamLost(cause?: unknown): TaskError {
  const message = 'the job was interrupted, and a pipe cannot be replayed; run the command again';
  return new TaskError('stream_lost', message, { cause });
}

/**
 * Starts the ffmpeg executor, which finds ffmpeg, learns what it can do, chooses a sandbox, and serves media sessions
 * with the ops `ffmpeg` and `ffprobe`. While ffmpeg or its sandbox cannot start, the tasks are withdrawn.
 */

import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run';
import { ONLY_LOCAL_VARIABLE } from '@reelhost/daemon/encodes/local-run-task';
import { type ExecutorFault, MIN_SANDBOX_VARIABLE } from '@reelhost/daemon/host/executor-fault';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import type { JsonObject } from '@reelhost/sdk';
import { list } from '@reelhost/session-ops/ops/file-ops';
import { type ExecutorHost, type Opened, type SessionExecutor, serveSessions } from '@reelhost/session-ops/serve';
import type { GpuSettings } from './core/gpu.js';
import { FONTSET_VERSION, TEXT_FILTERS } from './fonts.js';
import { runLocally } from './local-run.js';
import { faultError, ffmpeg, ffprobe } from './ops/media-ops.js';
import { MemoryContention } from './ops/memory-contention.js';
import type { MediaOwnServices } from './ops/services.js';
import { OPTIONS } from './options.js';
import { brokenFilterText } from './probe/capabilities.js';
import { ProbeMemory } from './probe/probe-memory.js';
import { hasSelfTestTimedOut, openToolchain, sandboxFix, sandboxReasons, type Toolchain } from './toolchain.js';
import { programFault, startFault, type ToolchainListener, ToolchainWatch } from './toolchain-watch.js';
import { isHostTaken } from './whole-host.js';

/** The definition of this executor, for `serveSessions`. */
export const FFMPEG_EXECUTOR: SessionExecutor<MediaOwnServices, typeof OPTIONS> = {
  name: 'ffmpeg',
  about: 'Serves video.compile and video.analyze.extract sessions with the ffmpeg of this host.',
  tasks: ['reelbolt.video.compile.v1', 'reelbolt.video.analyze.extract.v1'],
  ops: {
    ffmpeg: (args, op) => prepare(op.services).then(() => ffmpeg(args, op)),
    ffprobe: (args, op) => prepare(op.services).then(() => ffprobe(args, op)),
    list,
  },
  idempotentOps: ['ffprobe', 'list'],
  fileOps: ['list'],
  options: OPTIONS,
  local: {
    task: LOCAL_RUN_TASK,
    run: (context, services) => prepare(services).then(() => runLocally(context, services)),
  },
  open,
  faultOf: startFault,
};

/**
 * Runs the executor until a signal ends it. `--help` lists the options; the exit codes are those of `serveSessions`.
 */
export function run(argv: string[]): Promise<number> {
  const tasks = process.env[ONLY_LOCAL_VARIABLE] === '1' ? [] : FFMPEG_EXECUTOR.tasks;
  return serveSessions({ ...FFMPEG_EXECUTOR, tasks }, argv);
}

async function open(host: ExecutorHost<typeof OPTIONS>): Promise<Opened<MediaOwnServices>> {
  const { log, options, nextMarker, scratch } = host;
  const gpu = { for: options.gpu, device: options['gpu-device'] };
  const request = {
    ffmpeg: options.ffmpeg,
    ffprobe: options.ffprobe,
    variables: process.env,
    nextMarker,
    scratch,
    mode: options.sandbox,
    processes: options['op-processes'],
    gpu,
  };
  const first = await openToolchain({ ...request, memory: new ProbeMemory(scratch) });
  const subject = ({ code }: ExecutorFault): string => (code === 'sandbox_unavailable' ? 'sandbox' : 'ffmpeg');
  const listener: ToolchainListener = {
    isHostTaken: () => isHostTaken(options.socket),
    faulted(fault, isNew) {
      const program = fault.code.replace('_unavailable', '');
      if (isNew) log.error({ event: `${subject(fault)}.lost`, program, reason: fault.message });
      host.offer(undefined, fault);
    },
    reopened(toolchain, ended) {
      Object.assign(services, toolchain);
      const event = ended === undefined ? 'scratch.restored' : `${subject(ended)}.back`;
      log.info({ event, ffmpegVersion: toolchain.programs.version, sandbox: toolchain.sandbox.name });
      host.offer(attributesOf(toolchain, gpu));
    },
  };
  const watch = new ToolchainWatch(first, request, listener, Number(process.env[MIN_SANDBOX_VARIABLE]) || 0);
  const { fault } = watch;
  if (fault === undefined) logToolchain(first, gpu, log);
  const services: MediaOwnServices = {
    ...first,
    gpu,
    contention: new MemoryContention(() => performance.now()),
    brokerSocket: options.socket,
    canPin: () => services.sandbox.protectsPins === true,
    programLost: (program, message) => watch.report(programFault(program, message)),
    findFault: () => watch.check(),
    prepare: () => watch.prepare(),
  };
  return {
    services,
    ...(fault ? { fault } : { attributes: attributesOf(first, gpu) }),
    retry: () => watch.check(),
    close: () => watch.close(),
  };
}

async function prepare(services: MediaOwnServices): Promise<void> {
  const fault = await services.prepare?.();
  if (fault !== undefined) throw faultError(fault);
}

function logToolchain(toolchain: Toolchain, gpu: GpuSettings, log: Logger): void {
  const { programs, sandbox, capabilities } = toolchain;
  for (const warning of programs.warnings) log.warn({ event: 'ffmpeg.old', reason: warning });
  for (const name of capabilities.brokenFilters)
    log.warn({ event: 'ffmpeg.broken_filter', reason: brokenFilterText(programs.version, name) });
  for (const found of toolchain.unusableSandboxes) log.warn({ event: 'sandbox.not_usable', ...found });
  if (hasSelfTestTimedOut(toolchain))
    log.warn({ event: 'sandbox.timed_out', reason: `a self-test timed out; ${sandboxFix(toolchain)}` });
  if (toolchain.wrapperObstacle !== undefined)
    log.warn({ event: 'sandbox.not_usable', reason: toolchain.wrapperObstacle });
  if (sandbox.name === 'none')
    log.warn({ event: 'sandbox.none', reason: 'no sandbox: only the argv validator protects this host' });
  else if (sandbox.network === 'open')
    log.warn({ event: 'sandbox.network_open', reason: `${sandbox.name} closes the files, but not the network` });
  for (const found of toolchain.unusableEncoders) log.info({ event: 'gpu.not_usable', ...found });
  if (gpu.for !== 'off')
    log.info({ event: 'gpu.tried', for: gpu.for, encoders: capabilities.hardwareEncoders.join(' ') });
}

function attributesOf(toolchain: Toolchain, gpu: GpuSettings): JsonObject {
  const { programs, sandbox } = toolchain;
  const { encoders, filters, hardwareEncoders } = toolchain.capabilities;
  const reason = sandbox.name === 'none' ? sandboxReasons(toolchain).join('; ') : '';
  return {
    ffmpegVersion: programs.version,
    fontsetVersion: TEXT_FILTERS.every((name) => filters.includes(name)) ? FONTSET_VERSION : '0',
    sandbox: sandbox.name,
    sandboxNetwork: sandbox.network,
    // Without this attribute, the broker copies a session's pinned sources before each op.
    knowsPins: true,
    ...(reason !== '' && { sandboxMissing: { reason, fix: sandboxFix(toolchain) } }),
    ...(hasSelfTestTimedOut(toolchain) && { sandboxTimedOut: true }),
    encoders,
    filters,
    gpu: gpu.for,
    gpuEncoders: hardwareEncoders,
    // Announce to a gateway only the GPU encoders that its jobs may use.
    hardwareEncoders: gpu.for === 'all' ? hardwareEncoders : [],
  };
}

/**
 * The ffmpeg executor: finds ffmpeg, learns what it can do, chooses a sandbox, and serves media sessions with the ops
 * `ffmpeg` and `ffprobe`. When a program vanishes at run time the tasks are withdrawn. They come back when it does.
 */
import { LOCAL_RUN_TASK } from '@reelhost/daemon/local-run';
import type { JsonObject } from '@reelhost/sdk';
import { childEnvironment } from '@reelhost/session-ops/process/child-environment';
import { type ExecutorHost, type Opened, type SessionExecutor, serveSessions } from '@reelhost/session-ops/serve';
import { openFontSet } from './fonts.js';
import { runLocally } from './local/local-run.js';
import { ffmpeg, ffprobe } from './ops/media-ops.js';
import type { MediaOwnServices } from './ops/services.js';
import { OPTIONS } from './options.js';
import { probeCapabilities } from './probe/capabilities.js';
import { ProbeMemory } from './probe/probe-memory.js';
import { findPrograms } from './probe/programs.js';
import { selectSandbox } from './sandbox/select.js';

/** How often a vanished program is looked for. */
const LOOK_AGAIN_MS = 3_000;

/** The executor as session-ops serves it. */
export const FFMPEG_EXECUTOR: SessionExecutor<MediaOwnServices, typeof OPTIONS> = {
  name: 'ffmpeg',
  about: 'Serves video.compile and video.analyze.extract sessions with the ffmpeg of this computer.',
  tasks: ['reelbolt.video.compile.v1', 'reelbolt.video.analyze.extract.v1'],
  ops: { ffmpeg, ffprobe },
  idempotentOps: ['ffprobe'],
  options: OPTIONS,
  local: { task: LOCAL_RUN_TASK, run: runLocally },
  open,
};

/**
 * Runs the executor until a signal ends it. `--help` lists the options; the exit codes are those of `serveSessions`.
 */
export function run(argv: string[]): Promise<number> {
  return serveSessions(FFMPEG_EXECUTOR, argv);
}

async function open(host: ExecutorHost<typeof OPTIONS>): Promise<Opened<MediaOwnServices>> {
  const { log, options, nextMarker, scratch } = host;
  const search = { ffmpeg: options.ffmpeg, ffprobe: options.ffprobe, variables: process.env, nextMarker };
  const memory = new ProbeMemory(scratch);
  const programs = await findPrograms({ ...search, memory });
  for (const warning of programs.warnings) log.warn({ event: 'ffmpeg.old', reason: warning });
  const fonts = await openFontSet(scratch);
  const { home, fontconfigFile } = fonts;
  const environment = childEnvironment({ home, temporary: home, fontconfigFile });
  const sandbox = await selectSandbox(options.sandbox, {
    ffmpeg: programs.ffmpeg,
    readable: { paths: [fonts.folder, fontconfigFile] },
    environment,
    scratch,
    processes: options['op-processes'],
    nextMarker,
    memory,
    note: (mechanism, reason) => log.warn({ event: 'sandbox.not_usable', mechanism, reason }),
  });
  if (sandbox.name === 'none')
    log.warn({ event: 'sandbox.none', reason: 'no sandbox: only the argv validator protects this computer' });
  else if (sandbox.network === 'open')
    log.warn({ event: 'sandbox.network_open', reason: `${sandbox.name} closes the files, but not the network` });
  const gpu = { for: options.gpu, device: options['gpu-device'] };
  const question = { ffmpeg: programs.ffmpeg, sandbox, environment, folder: home, nextMarker, gpu, memory };
  const capabilities = await probeCapabilities(question);
  const { hardwareEncoders, encoders, filters } = capabilities;
  memory.save();
  if (gpu.for !== 'off') log.info({ event: 'gpu.tried', for: gpu.for, encoders: hardwareEncoders.join(' ') });

  const attributes = (ffmpegVersion: string): JsonObject => ({
    ffmpegVersion,
    fontsetVersion: fonts.version,
    sandbox: sandbox.name,
    sandboxNetwork: sandbox.network,
    encoders,
    filters,
    gpu: gpu.for,
    gpuEncoders: hardwareEncoders,
    // A gateway learns of those that it may use.
    hardwareEncoders: gpu.for === 'all' ? hardwareEncoders : [],
  });
  let isLost = false;
  const services: MediaOwnServices = {
    programs,
    capabilities,
    sandbox,
    environment,
    gpu,
    programLost(program, message) {
      if (isLost) return;
      isLost = true;
      log.error({ event: 'ffmpeg.lost', program, reason: `${program} cannot be started any more: ${message}` });
      host.offer(undefined);
    },
  };
  const lookAgain = async (): Promise<void> => {
    const found = isLost ? await findPrograms(search).catch(() => undefined) : undefined;
    if (found === undefined) return;
    services.programs = found;
    isLost = false;
    log.info({ event: 'ffmpeg.back', ffmpegVersion: found.version });
    host.offer(attributes(found.version));
  };
  const again = setInterval(() => void lookAgain(), LOOK_AGAIN_MS);
  return { services, attributes: attributes(programs.version), close: () => clearInterval(again) };
}

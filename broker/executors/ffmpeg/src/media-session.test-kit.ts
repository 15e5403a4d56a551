/**
 * Gives the tests of ops one set of services with the real ffmpeg, and sessions in fresh folders. There is no broker,
 * so the kit calls ops as the task handler does.
 */
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TaskError } from '@reelhost/sdk';
import { SESSION_OPTIONS } from '@reelhost/session-ops/options';
import { childEnvironment } from '@reelhost/session-ops/process/child-environment';
import { createGuardian } from '@reelhost/session-ops/process/guardian';
import { markerSequence, ownerMarker } from '@reelhost/session-ops/process/marker';
import { ResourceWatch, resourceBounds } from '@reelhost/session-ops/process/resource-watch';
import { WorkHold } from '@reelhost/session-ops/process/work-hold';
import { type OpContext, runSessionOp } from '@reelhost/session-ops/session-task';
import { createTransport } from '@reelhost/session-ops/transfer/transport';
import { openFontSet } from './fonts.js';
import { FFMPEG_EXECUTOR } from './main.js';
import type { MediaServices } from './ops/services.js';
import { probeCapabilities } from './probe/capabilities.js';
import { findPrograms } from './probe/programs.js';
import { noSandbox } from './sandbox/sandbox.js';
import { selectSandbox } from './sandbox/select.js';

export type Report = { stage: string; percent?: number; detail?: string };

/** The services of one executor, without a broker. */
export interface MediaKit {
  folder: string;
  /** The prefix of the marker by which the kit's child processes are recognised. */
  owner: string;
  services: MediaServices;
  /** Programs that vanished, as reported by ops. */
  lost: string[];
  session(): Promise<MediaSession>;
  close(): Promise<void>;
}

/** Overrides for one op. */
export interface OpVariation {
  signal?: AbortSignal;
  limits?: object;
  services?: Partial<MediaServices>;
}

/** One session in its own folder. */
export interface MediaSession {
  dir: string;
  reports: Report[];
  op(name: string, args?: object, more?: OpVariation): Promise<Record<string, unknown>>;
  /** Runs the op `ffmpeg`. A string is split into arguments at single spaces. */
  ffmpeg(line: string | readonly string[], more?: OpVariation, args?: object): Promise<Record<string, unknown>>;
  /** Runs ffmpeg and fails with its log when the exit code is not 0. @returns the end of the log. */
  encode(line: string | readonly string[]): Promise<string>;
  /** Runs ffprobe, and returns its parsed JSON. */
  probe(line: string): Promise<Probe>;
  file(name: string): Promise<Buffer>;
}

/** The part of ffprobe's JSON the tests look at. */
export interface Probe {
  format: { duration?: string; nb_streams?: number; format_name?: string };
  streams: {
    codec_type: string;
    codec_name: string;
    width?: number;
    height?: number;
    sample_rate?: string;
    channels?: number;
    nb_read_frames?: string;
  }[];
  frames?: { pkt_pts_time?: string; pts_time?: string; pict_type?: string }[];
}

/** Opens a kit. `variables` select ffmpeg and ffprobe, as the executor's environment would. */
export async function openMediaKit(
  variables: Readonly<Record<string, string | undefined>> = process.env,
  sandbox: 'auto' | 'off' = 'auto',
): Promise<MediaKit> {
  const folder = await mkdtemp(join(tmpdir(), 'reelhost-ops-'));
  const owner = ownerMarker();
  let sessions = 0;
  const lost: string[] = [];
  const nextMarker = markerSequence(owner);
  const programs = await findPrograms({ variables, nextMarker });
  const fonts = await openFontSet(folder);
  const environment = childEnvironment({
    home: fonts.home,
    temporary: fonts.home,
    fontconfigFile: fonts.fontconfigFile,
  });
  const readable = { paths: [fonts.folder, fonts.fontconfigFile] };
  const guardian = createGuardian(owner);
  const services: MediaServices = {
    programs,
    capabilities: await probeCapabilities({
      ffmpeg: programs.ffmpeg,
      sandbox: noSandbox,
      environment,
      folder,
      nextMarker,
      gpu: { for: 'off', device: undefined },
    }),
    sandbox: await selectSandbox(sandbox, {
      ffmpeg: programs.ffmpeg,
      readable,
      environment,
      scratch: folder,
      nextMarker,
      note: () => undefined,
    }),
    transport: createTransport({
      variables: {},
      allowStores: [SESSION_OPTIONS['allow-store'].read('http://127.0.0.1:*')],
    }),
    guardian,
    nextMarker,
    environment,
    maxOutputBytes: 1 << 30,
    sessionQuotaBytes: 1 << 30,
    sessionMaxFiles: 100_000,
    resources: new ResourceWatch(resourceBounds()),
    priority: 'low',
    hold: new WorkHold(),
    gpu: { for: 'off', device: undefined },
    programLost: (program, message) => lost.push(`${program} ${message}`),
  };
  return {
    folder,
    owner,
    services,
    lost,
    async session() {
      sessions += 1;
      const dir = join(folder, `session-${sessions}`);
      await mkdir(dir, { mode: 0o700 });
      return makeSession(dir, services);
    },
    async close() {
      services.transport.close();
      await guardian.stop();
      await rm(folder, { recursive: true, force: true });
    },
  };
}

function makeSession(dir: string, services: MediaServices): MediaSession {
  const reports: Report[] = [];
  const op: MediaSession['op'] = (name, args, more = {}) => {
    const context: OpContext = {
      signal: more.signal ?? new AbortController().signal,
      timeoutMs: 60_000,
      progress: (report) => void reports.push(report),
    };
    return runSessionOp(
      FFMPEG_EXECUTOR.ops,
      { op: name, args, session: { id: 's', dir, limits: more.limits } },
      context,
      {
        ...services,
        ...more.services,
      },
    );
  };
  const ffmpeg: MediaSession['ffmpeg'] = (line, more, args = {}) =>
    op('ffmpeg', { argv: words(line), timeoutSec: 60, ...args }, more);
  return {
    dir,
    reports,
    op,
    ffmpeg,
    async encode(line) {
      const result = await ffmpeg(line);
      if (result['exitCode'] !== 0)
        throw new Error(`ffmpeg ${words(line).join(' ')}\nended with ${result['exitCode']}:\n${result['stderrTail']}`);
      return String(result['stderrTail']);
    },
    async probe(line) {
      const result = await op('ffprobe', { argv: ['-v', 'error', '-of', 'json', ...words(line)], timeoutSec: 30 });
      if (result['exitCode'] !== 0)
        throw new Error(`ffprobe ${line}\nended with ${result['exitCode']}:\n${result['stderrTail']}`);
      return JSON.parse(String(result['stdout'])) as Probe;
    },
    file: (name) => readFile(join(dir, name)),
  };
}

/**
 * Returns the code of the TaskError with which an op fails. If the op succeeds, returns `succeeded: ` and its result.
 */
export async function codeOf(work: Promise<unknown>): Promise<string> {
  try {
    return `succeeded: ${JSON.stringify(await work).slice(0, 300)}`;
  } catch (error) {
    if (error instanceof TaskError) return error.code;
    throw error;
  }
}

function words(line: string | readonly string[]): string[] {
  return typeof line === 'string' ? line.split(' ') : [...line];
}

/**
 * Runs video work on a runner: stages files, runs ffmpeg and ffprobe, and publishes the result.
 *
 * The session remembers its steps. On another runner it replays those whose files may still be needed, and repeats its
 * probes. If a result differs, the work ends with {@link ResultsDiffer}.
 */
import { rm } from 'node:fs/promises';
import { posix } from 'node:path';
import type { Restoration } from '../core/restart-state.js';
import { ProgramFailed, ResultsDiffer, SessionLost } from '../errors.js';
import {
  type FolderOptions,
  type FolderSource,
  listPages,
  type PathOrKey,
  type PublishedFile,
  publishAll,
  type SessionFile,
} from '../files/folder.js';
import type { Source } from '../files/places.js';
import type { Json } from '../gateway/gateway-api.js';
import { withoutSignatures } from '../restart/signed-urls.js';
import type { Step } from '../session/session.js';
import { type StageOptions, TransferSession } from '../session/transfer-session.js';
import { onlyMeasures } from './measuring.js';
import { type PresetOptions, type PresetResult, type PresetRunner, runPreset } from './preset.js';
import { type Probe, type ProbeStream, readProbe, sameMedia } from './probe.js';

export type { Probe, ProbeStream };

/** How to run a program. */
export interface RunOptions {
  /** A name for people to read, such as `encode the trailer`. It appears in events and errors. */
  readonly label?: string;
  /** Default: as long as the whole session may live. */
  readonly timeoutSec?: number;
}

/** How to run a third-party op. */
export interface OpOptions extends RunOptions {
  /** Whether a runner that takes over repeats the finished op. Default true. Turn it off if no later step needs its files. */
  readonly replay?: boolean;
}

interface Done {
  readonly step: Step;
  readonly result: Json;
}

/** A session of the type `video.compile` or `video.analyze.extract`. */
export class MediaSession extends TransferSession {
  readonly #done: Done[] = [];

  /** Brings a file into the session under the name `path`. @throws OpFailed stage_failed, file_too_large, disk_full */
  async stage(source: Source, path: string, options: StageOptions = {}): Promise<void> {
    const staging = this.stagingInTurn(source, path, options);
    await this.runStage(
      source,
      staging.then((step) => this.#replayed(step)),
    );
  }

  /**
   * Runs ffmpeg with these arguments. The word `ffmpeg` may be left out. All paths are names in the session.
   * @returns the end of its log
   * @throws ProgramFailed, OpFailed argv_not_allowed, timeout
   */
  async ffmpeg(words: readonly string[], options: RunOptions = {}): Promise<string> {
    if (!Array.isArray(words)) throw new TypeError("ffmpeg() takes an array, such as ['-i', 'in.mov', 'out.mp4']");
    const argv = words[0] === 'ffmpeg' ? words.slice(1) : [...words];
    const label = options.label ?? `ffmpeg ${argv.at(-1) ?? ''}`;
    return await this.#ffmpeg(this.#program('ffmpeg', label, argv, options), !onlyMeasures(argv));
  }

  /** Like `ffmpeg`, but calls `argvFor` on each runner, with that runner's ffmpeg version if the gateway knows it. */
  ffmpegFor(argvFor: (version: string | undefined) => readonly string[], options: RunOptions = {}): Promise<string> {
    const { label = 'ffmpeg', timeoutSec = this.maxSec } = options;
    const args = async (): Promise<Json> => ({ argv: argvFor(await this.placement.ffmpegVersion()), timeoutSec });
    return this.#ffmpeg({ op: 'ffmpeg', label, args, timeoutSec }, true);
  }

  /**
   * Encodes `input` with a preset of `reelhost run`, such as `web-1080p`, and verifies `output`. Both are names in the
   * session. The extension of `output` decides the container.
   * @throws MediaRejected, ProgramFailed, OpFailed
   */
  preset(
    preset: string,
    input: string,
    output: string,
    options: PresetOptions & RunOptions = {},
  ): Promise<PresetResult> {
    const { label = `${preset} ${output}`, timeoutSec = this.maxSec } = options;
    const runner: PresetRunner = {
      ffprobe: async (argv) => {
        const isSample = !argv.includes('-show_format');
        const step = this.#program('ffprobe', `${isSample ? 'sample' : 'probe'} ${argv.at(-1)}`, argv, options);
        const result = await this.run(isSample ? step : this.#replayed(step));
        const { exitCode, stdout = '', stderrTail = '' } = result;
        return { exitCode: Number(exitCode), stdout: String(stdout), stderrTail: String(stderrTail) };
      },
      ffmpeg: (argvFor) => this.ffmpegFor(argvFor, { label, timeoutSec }),
    };
    return runPreset(runner, { ...options, preset, input, output });
  }

  /**
   * Probes a file of the session. `inputOptions`, such as `-format_whitelist mov`, go before its name.
   * @throws ProgramFailed if it is not a media file
   */
  async ffprobe(
    path: string,
    options: RunOptions & { readonly inputOptions?: readonly string[] } = {},
  ): Promise<Probe> {
    const label = options.label ?? `probe ${path}`;
    const argv = ['-v', 'error', '-of', 'json', '-show_format', '-show_streams', ...(options.inputOptions ?? []), path];
    const step = this.#program('ffprobe', label, argv, options);
    const result = await this.run(this.#replayed(step));
    if (result['exitCode'] !== 0) {
      throw new ProgramFailed(label, Number(result['exitCode']), String(result['stderrTail'] ?? ''));
    }
    return readProbe(result);
  }

  /** Whether a file exists in the session, and its size. */
  async stat(path: string): Promise<{ exists: boolean; bytes: number }> {
    const { exists, bytes } = await this.run({ op: 'stat', label: `stat ${path}`, args: () => ({ path }) });
    return { exists: exists === true, bytes: Number(bytes) };
  }

  /** Reads a file of at most 4 MiB. Publish larger ones. @throws OpFailed file_too_large */
  read(path: string): Promise<Buffer> {
    return this.content('read', path);
  }

  /** The files in a folder of the session and below it, sorted by path. @throws OpFailed invalid_path, unsupported_op */
  list(path = '.'): Promise<SessionFile[]> {
    return listPages((after) => this.run({ op: 'list', label: `list ${path}`, args: () => ({ path, after }) }));
  }

  /**
   * Publishes the files of a folder, such as an HLS stream, into a local folder or below a key of the store. Each arrives
   * whole, and playlists arrive last. @throws what `list` and `publish` throw
   */
  publishFolder(folder: string, to: PathOrKey, { filter = () => true }: FolderOptions = {}): Promise<PublishedFile[]> {
    const source: FolderSource = {
      list: async () => (await this.list(folder)).filter(({ path }) => filter(path)),
      publish: (path, target, contentType) => this.publish(posix.join(folder, path), target, { contentType }),
      remove: (target) =>
        typeof target === 'string' ? rm(target, { force: true }) : this.places.store.remove([target.key]),
      jobId: () => this.log.inheritedFrom ?? this.placement.open?.jobId,
    };
    return publishAll(source, to);
  }

  /**
   * Runs an op that a third-party executor adds to this job type, and returns its result.
   * @throws OpFailed with the executor's code, or unsupported_op if no runner has the op
   */
  async op(name: string, args: Json = {}, options: OpOptions = {}): Promise<Json> {
    if (name === 'close') throw new TypeError('the session is closed when your function returns');
    const { label = name, timeoutSec, replay = true } = options;
    // Copy the arguments, so that a replay does not see the caller's later changes.
    const copy = JSON.parse(JSON.stringify(args)) as Json;
    const identity = (): unknown => (this.log.isResumable ? withoutSignatures(this.places, copy) : copy);
    const step = { op: name, label, args: () => copy, identity, timeoutSec };
    return await this.run(replay ? this.#replayed(step) : step);
  }

  protected override async restore(attempt: (step: Step) => Promise<Json>, how: Restoration): Promise<void> {
    if (how.earlierFiles === 'lost')
      throw new SessionLost("the session with the earlier run's files is lost; run the work again from its start");
    for (const { step, result } of this.#done) {
      const now = await attempt(step);
      if (!isSame(step.op, result, now)) throw new ResultsDiffer(step.label, result, now);
    }
  }

  #replayed(step: Step): Step {
    return { ...step, record: (result) => this.#done.push({ step, result }) };
  }

  async #ffmpeg(step: Step, writesFiles: boolean): Promise<string> {
    // Record a failed run for replay too, because it may have left files that later steps use.
    const result = await this.run(writesFiles ? this.#replayed(step) : step);
    const log = String(result['stderrTail'] ?? '');
    if (result['exitCode'] !== 0) throw new ProgramFailed(step.label, Number(result['exitCode']), log);
    return log;
  }

  #program(op: string, label: string, argv: readonly string[], { timeoutSec = this.maxSec }: RunOptions): Step {
    return { op, label, args: () => ({ argv, timeoutSec }), timeoutSec };
  }
}

/**
 * Whether a replayed op's result `after` is close enough to `before`, which the caller has seen, for the work to go on.
 */
function isSame(op: string, before: Json, after: Json): boolean {
  if (op === 'stage') return before['sha256'] === after['sha256'];
  // Compare only success or failure, because versions of ffmpeg use different exit codes for the same failure.
  if ((before['exitCode'] === 0) !== (after['exitCode'] === 0)) return false;
  return op !== 'ffprobe' || before['exitCode'] !== 0 || sameMedia(readProbe(before), readProbe(after));
}

/**
 * Encodes chunks on a fleet. Each attempt is a job that stages one part of the input, runs ffmpeg and publishes the
 * chunk, which this host then verifies.
 */
import { randomUUID } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import {
  type Attempt,
  type Chunk,
  type ChunkPlan,
  cutArgv,
  encodeArgv,
  frameCount,
  NotChunkable,
  type StreamingFfprobe,
  verifyChunk,
  verifyPart,
} from '@reelhost/chunked';
import type { ChunkSource } from '@reelhost/chunked/internal';
import { expectSuccess, type LoggedChunk, type PipelineRunner } from '@reelhost/chunked/pipeline';
import { MAX_AVOIDED } from '../core/next-place.js';
import { GatewayAway, ProgramFailed } from '../errors.js';
import type { MediaSession } from '../media/media-session.js';
import type { SessionEvent } from '../session/context.js';
import type { WorkOptions } from '../work-options.js';
import { type Fleet, type GroupOptions, JobGroup } from './job-group.js';
import type { LocalTools } from './local-tools.js';
import { requirementsOf, SessionNames } from './remote-command.js';

interface ChunkRunnerOptions extends GroupOptions, ChunkSource {
  readonly tools: LocalTools;
}

interface CutPart {
  readonly path: string;
  readonly shiftSec: number;
}

/**
 * How many chunks are cut from the input at once. More would only delay the first ones, for which runners are waiting.
 */
const CUTS_AT_ONCE = 2;
/**
 * The version assumed for a runner that this gateway replica does not list. Newer releases of ffmpeg accept the old
 * options, or the runner translates them.
 */
const OLDEST_FFMPEG = '4.4';
const ENCODE = 'encode';

export class FleetChunkRunner implements PipelineRunner {
  readonly #group: JobGroup;
  readonly #names: SessionNames;
  /** The plan, with each file path in its filters replaced by that file's name in the session. */
  readonly #plan: ChunkPlan;
  readonly #stamp: string;
  readonly #cuts: Promise<unknown>[] = [];

  /** @throws NotChunkable, Refused */
  constructor(
    private readonly fleet: Fleet,
    plan: ChunkPlan,
    private readonly options: ChunkRunnerOptions,
  ) {
    const requires = requirementsOf(['-c:v', plan.encoder, '-vf', plan.filters.join(',')]);
    this.#group = new JobGroup(fleet, basename(options.input), requires, options);
    this.#names = new SessionNames(options.cwd);
    this.#plan = { ...plan, filters: plan.filters.map((filter) => this.#names.graph(filter)) };
    this.#stamp = options.stamp.slice(0, 8);
    if ([...this.#names.inputs.values()].includes(this.#absolute(options.input))) {
      throw new NotChunkable('a filter reads the whole input, which every runner would have to download');
    }
  }

  async capacity(avoid: readonly string[]): Promise<{ hosts: number; freeSlots: number }> {
    await this.#group.open();
    try {
      const { runners, freeSlots } = await this.fleet.route(this.#group.optionsFor(this.#demand(avoid)), {
        until: 0,
        signal: this.options.signal,
      });
      return { hosts: runners, freeSlots };
    } catch (error) {
      // Report one busy host while the gateway is unavailable, because the outage does not mean that a host has left.
      if (error instanceof GatewayAway) return { hosts: 1, freeSlots: 0 };
      throw error;
    }
  }

  async encode(attempt: Attempt): Promise<LoggedChunk> {
    const id = `${attempt.chunk.index}-${this.#stamp}-${randomUUID().slice(0, 8)}`;
    const path = join(this.options.workDir, `part-${id}.${this.#plan.partExtension}`);
    const file = `chunk-${id}.${this.#plan.chunkExtension}`;
    const turn = this.#cuts.length < CUTS_AT_ONCE ? undefined : this.#cuts.shift();
    const cut = Promise.resolve(turn).then(() => this.#cut(attempt.chunk, path, attempt.signal));
    this.#cuts.push(cut.catch(() => undefined));
    try {
      return await this.#verified(attempt, { path, shiftSec: await cut }, file);
    } finally {
      await rm(this.#absolute(path), { force: true });
    }
  }

  /**
   * Returns the usable chunks in the work folder that are missing from `recorded`, and removes the unusable ones. A
   * chunk's download gets its final file name only when it is complete.
   */
  async recover(recorded: readonly LoggedChunk[]): Promise<LoggedChunk[]> {
    const { workDir, signal } = this.options;
    const known = new Set(recorded.map(({ file }) => file));
    const recovered: LoggedChunk[] = [];
    for (const file of await readdir(this.#absolute(workDir))) {
      const [kind, index, stamp] = file.split('-');
      if (kind !== 'chunk' || known.has(file)) continue;
      const chunk = this.#plan.chunks[Number(index)];
      try {
        if (chunk === undefined || stamp !== this.#stamp) throw new NotChunkable('the chunk is of another plan');
        const header = await verifyChunk(this.#plan, chunk, join(workDir, file), this.#ffprobe(signal));
        recovered.push({ index: chunk.index, file, header, host: '', log: '' });
      } catch (error) {
        if (!(error instanceof NotChunkable)) throw error;
        await rm(this.#absolute(workDir, file));
      }
    }
    return recovered;
  }

  close(): Promise<void> {
    return this.#group.sweep();
  }

  async #cut(chunk: Chunk, output: string, signal: AbortSignal): Promise<number> {
    const { input, tools } = this.options;
    signal.throwIfAborted();
    expectSuccess(
      `cutting part ${chunk.index + 1}`,
      await tools.ffmpeg(cutArgv(this.#plan, chunk, { input, output }), signal, 'cut'),
    );
    return await verifyPart(this.#plan, chunk, output, this.#ffprobe(signal));
  }

  /**
   * Encodes and verifies a chunk. After a failure or wrong frames a second runner tries, because the first one's ffmpeg
   * may be at fault.
   */
  async #verified(attempt: Attempt, part: CutPart, file: string, isLastTry = false): Promise<LoggedChunk> {
    const { chunk, signal } = attempt;
    const path = join(this.options.workDir, file);
    let host = '';
    const onStart = (runnerId: string): void => {
      host = runnerId;
      attempt.onStart(host);
    };
    try {
      const log = await this.#run({ ...attempt, onStart }, part, path);
      const header = await verifyChunk(this.#plan, chunk, path, this.#ffprobe(signal));
      return { index: chunk.index, file, host, log, header };
    } catch (error) {
      if (error instanceof ProgramFailed) this.options.checkLog(error.output);
      else if (!(error instanceof NotChunkable)) throw error;
      await rm(this.#absolute(path), { force: true });
      const avoid = [...attempt.avoid, host];
      if (isLastTry || (await this.capacity(avoid)).hosts === 0) throw error;
      return await this.#verified({ ...attempt, avoid }, part, file, true);
    }
  }

  async #run(attempt: Attempt, part: CutPart, to: string): Promise<string> {
    const { chunk, avoid, isSecondCopy, signal } = attempt;
    const plan = this.#plan;
    const files = {
      input: `part.${plan.partExtension}`,
      output: `chunk.${plan.chunkExtension}`,
      partShiftSec: part.shiftSec,
    };
    // Set a frame limit, because a runner computes its progress from it. The limit is one frame too high, so that the
    // verification can still detect a chunk with too many frames.
    const limit =
      plan.repeatsLastFrame && chunk === plan.chunks.at(-1) ? [] : ['-frames:v', String(frameCount(plan, chunk) + 1)];
    const argvFor = (version = OLDEST_FFMPEG): string[] =>
      encodeArgv(plan, chunk, { ...files, version }).toSpliced(-1, 0, ...limit);
    const onEvent = (event: SessionEvent): void => {
      if (event.type === 'opened') attempt.onStart(event.runnerId ?? '');
      if (event.type === 'progress' && event.label === ENCODE) attempt.onProgress((event.percent ?? 0) / 100);
    };
    const work = async (session: MediaSession): Promise<string> => {
      // The session uploads its first file before it requests a job, so no runner sits idle during this upload.
      await session.stage(this.#absolute(part.path), files.input);
      for (const [name, path] of this.#names.inputs) await session.stage(path, name);
      const log = await session.ffmpegFor(argvFor, { label: ENCODE });
      this.options.checkLog(log);
      await session.publish(files.output, this.#absolute(to), { isLast: true });
      return log;
    };
    const name = `chunk ${chunk.index + 1} of ${plan.chunks.length}${isSecondCopy ? ', second copy' : ''}`;
    // All chunks have their encode's job key, so only the step tells the gateway which are attempts of the same work.
    const stepId = `chunk-${chunk.index + 1}${isSecondCopy ? '-copy' : ''}`;
    return await this.#group.run(name, work, { ...this.#demand(avoid), stepId, signal, onEvent });
  }

  #demand(avoid: readonly string[]): WorkOptions {
    const avoidRunners = [...avoid, ...(this.options.avoidRunners ?? [])].filter((id) => id !== '').slice(-MAX_AVOIDED);
    return { avoidRunners };
  }

  #ffprobe(signal: AbortSignal | undefined): StreamingFfprobe {
    return (argv, onStdout) => this.options.tools.ffprobe(argv, onStdout, signal);
  }

  #absolute(...paths: string[]): string {
    return resolve(this.options.cwd ?? '.', ...paths);
  }
}

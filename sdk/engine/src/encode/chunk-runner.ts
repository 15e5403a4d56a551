/** Encodes chunks on a fleet. Each attempt is a job that stages one part, runs ffmpeg and publishes. This host verifies. */
import { randomUUID } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import {
  type Attempt,
  type Chunk,
  type ChunkPlan,
  type ChunkRunner,
  cutArgv,
  encodeArgv,
  frameCount,
  NotChunkable,
  type StreamingFfprobe,
  verifyChunk,
  verifyPart,
} from '@reelhost/chunked';
import { expectSuccess, type LoggedChunk } from '@reelhost/chunked/pipeline';
import type { SessionEvent } from '../context.js';
import { GatewayAway } from '../errors.js';
import type { MediaSession } from '../media-session.js';
import { MAX_AVOIDED } from '../placement.js';
import type { WorkOptions } from '../work-options.js';
import { type Fleet, type GroupOptions, JobGroup } from './job-group.js';
import type { LocalTools } from './local-tools.js';
import { requirementsOf, SessionNames } from './remote-command.js';

export interface ChunkRunnerOptions extends GroupOptions {
  readonly input: string;
  /** An existing folder for parts and chunks. */
  readonly workDir: string;
  readonly tools: LocalTools;
}

/** Its `file` is in the work folder. */
export type RemoteChunk = LoggedChunk;

interface CutPart {
  readonly path: string;
  readonly shiftSec: number;
}

/** More would only delay the first parts, for which runners wait. */
const CUTS_AT_ONCE = 2;
/** For runners of another gateway replica. Newer releases accept the old options, or the runner translates them. */
const OLDEST_FFMPEG = '4.4';
const ENCODE = 'encode';

export class FleetChunkRunner implements ChunkRunner<RemoteChunk> {
  readonly #group: JobGroup;
  readonly #names: SessionNames;
  /** With the filters' files under their names in the session. */
  readonly #plan: ChunkPlan;
  readonly #requires: Record<string, string[]>;
  readonly #cuts: Promise<unknown>[] = [];

  /** @throws NotChunkable, Refused */
  constructor(
    private readonly fleet: Fleet,
    plan: ChunkPlan,
    private readonly options: ChunkRunnerOptions,
  ) {
    this.#group = new JobGroup(fleet, basename(options.input), options);
    this.#names = new SessionNames(options.cwd);
    this.#plan = { ...plan, filters: plan.filters.map((filter) => this.#names.graph(filter)) };
    this.#requires = requirementsOf(['-c:v', plan.encoder, '-vf', plan.filters.join(',')]);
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
      // The jobs wait for the gateway. Meanwhile nothing suggests that a host has left.
      if (error instanceof GatewayAway) return { hosts: 1, freeSlots: 0 };
      throw error;
    }
  }

  async encode(attempt: Attempt): Promise<RemoteChunk> {
    const id = `${attempt.chunk.index}-${randomUUID().slice(0, 8)}`;
    const path = join(this.options.workDir, `part-${id}.${this.#plan.partExtension}`);
    const file = `chunk-${id}.${this.#plan.chunkExtension}`;
    const turn = this.#cuts.length < CUTS_AT_ONCE ? undefined : this.#cuts.shift();
    const cut = Promise.resolve(turn).then(() => this.#cut(attempt.chunk, path, attempt.signal));
    this.#cuts.push(cut.catch(() => undefined));
    try {
      return await this.#verified(attempt, { path, shiftSec: await cut }, file);
    } catch (error) {
      await rm(this.#absolute(this.options.workDir, file), { force: true });
      throw error;
    } finally {
      await rm(this.#absolute(path), { force: true });
    }
  }

  async #cut(chunk: Chunk, output: string, signal: AbortSignal): Promise<number> {
    const { input, tools } = this.options;
    signal.throwIfAborted();
    expectSuccess(
      `cutting part ${chunk.index + 1}`,
      await tools.ffmpeg(cutArgv(this.#plan, chunk, { input, output }), signal),
    );
    return await verifyPart(this.#plan, chunk, output, this.#ffprobe(signal));
  }

  /** Wrong frames may be the fault of one runner's ffmpeg, so a second runner tries before the whole video falls back. */
  async #verified(attempt: Attempt, part: CutPart, file: string, isLastTry = false): Promise<RemoteChunk> {
    const { chunk, signal } = attempt;
    const path = join(this.options.workDir, file);
    const { host, log } = await this.#run(attempt, part, path);
    try {
      return {
        index: chunk.index,
        file,
        host,
        log,
        header: await verifyChunk(this.#plan, chunk, path, this.#ffprobe(signal)),
      };
    } catch (error) {
      const avoid = [...attempt.avoid, host];
      if (isLastTry || !(error instanceof NotChunkable) || (await this.capacity(avoid)).hosts === 0) throw error;
      return await this.#verified({ ...attempt, avoid }, part, file, true);
    }
  }

  async #run(attempt: Attempt, part: CutPart, to: string): Promise<{ host: string; log: string }> {
    const { chunk, avoid, isSecondCopy, signal } = attempt;
    const plan = this.#plan;
    const files = {
      input: `part.${plan.partExtension}`,
      output: `chunk.${plan.chunkExtension}`,
      partShiftSec: part.shiftSec,
    };
    let host = '';
    const onEvent = (event: SessionEvent): void => {
      if (event.type === 'progress' && event.label === ENCODE) {
        // A runner cannot tell the length of a trimmed output, so it reports frames and no percentage.
        const frames = Number(/\bframe (\d+)/.exec(event.detail ?? '')?.[1] ?? 0);
        attempt.onProgress(
          event.percent === undefined ? Math.min(1, frames / frameCount(plan, chunk)) : event.percent / 100,
        );
      }
      if (event.type !== 'opened') return;
      host = event.runnerId ?? '';
      attempt.onStart(host);
    };
    const work = async (session: MediaSession): Promise<string> => {
      // The first file is uploaded before the job exists, so no runner waits for it.
      await session.stage(this.#absolute(part.path), files.input);
      for (const [name, path] of this.#names.inputs) await session.stage(path, name);
      const log = await session.ffmpegFor((version = OLDEST_FFMPEG) => encodeArgv(plan, chunk, { ...files, version }), {
        label: ENCODE,
      });
      await session.publish(files.output, this.#absolute(to), { isLast: true });
      return log;
    };
    const name = `chunk ${chunk.index + 1} of ${plan.chunks.length}${isSecondCopy ? ', second copy' : ''}`;
    const log = await this.#group.run(name, work, { ...this.#demand(avoid), signal, onEvent });
    return { host, log };
  }

  #demand(avoid: readonly string[]): WorkOptions {
    const avoidRunners = [...avoid, ...(this.options.avoidRunners ?? [])].filter((id) => id !== '').slice(-MAX_AVOIDED);
    return { requires: this.#requires, avoidRunners };
  }

  #ffprobe(signal: AbortSignal): StreamingFfprobe {
    return (argv, onStdout) => this.options.tools.ffprobe(argv, onStdout, signal);
  }

  #absolute(...paths: string[]): string {
    return resolve(this.options.cwd ?? '.', ...paths);
  }
}

/** Encodes a command or a preset in chunks on this host, and leaves the output in the job's work folder. */

import { statSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { extname, join } from 'node:path';
import {
  type ChunkPlan,
  type ChunkRunner,
  DEFAULT_CHUNK_SEC,
  encodeArgv,
  frameCount,
  NotChunkable,
  PRESET_CHUNKS_FROM_SEC,
  planChunks,
  readCommand,
  type StreamingFfprobe,
  verifyChunk,
} from '@reelhost/chunked';
import { encodeInChunks, expectSuccess, expectUndamaged, type LoggedChunk } from '@reelhost/chunked/pipeline';
import { damageIn, inputFault, type Plan, type PlanRequest, planPreset } from '@reelhost/media';
import { MAX_LIST_ENTRIES } from '../core/argv/concat-list.js';
import type { PreparedCommand } from '../local/own-command.js';
import { otherProgram } from '../local/refusals.js';
import type { Encoded, PresetChunks, PresetEnd } from '../preset/preset-run.js';
import type { Coordinator, Workplace } from './coordinator.js';
import { digest, type StepEnd } from './step-jobs.js';

/** The commands of one pass, with the user's paths. Temporary files go into `folder`. */
type Recipe = (folder: string) => Pick<Plan, 'before'> & { readonly argv: readonly string[] };
type DamageIn = (log: string) => string | undefined;

const MEASURING = /print_format|detect\b|\b(?:astats|ebur128|drmeter|replaygain)\b/;
const LOG_CHARACTERS = 4_000;

/** A method that returns undefined leaves the encode to its caller, which still has its slot. */
export class LocalChunks implements PresetChunks {
  /** How many were joined. */
  count: number | undefined;
  readonly #ffprobe: StreamingFfprobe;
  readonly #output: string;
  readonly #chunkSec: number;

  constructor(
    private readonly coordinator: Coordinator,
    private readonly command: PreparedCommand,
    checkInput: () => void,
  ) {
    const { chunkSec } = coordinator.job.order;
    this.#ffprobe = coordinator.probeFor(command, checkInput);
    this.#output = command.verdict.outputs[0] ?? '';
    this.#chunkSec = typeof chunkSec === 'number' ? chunkSec : DEFAULT_CHUNK_SEC;
  }

  async encodeCommand(): Promise<PresetEnd | undefined> {
    const { order, services } = this.coordinator.job;
    if (typeof order.chunkSec !== 'number') return undefined;
    const end = await this.#encode(() => ({ argv: order.argv, before: [] }), damageIn);
    if (end === undefined) return undefined;
    if (this.count === undefined) this.coordinator.log.write(Buffer.from(end.log));
    return { ...end, report: { notices: otherProgram(order, services.programs.ffmpeg) } };
  }

  async encodePreset(request: PlanRequest, plan: Plan): Promise<Encoded | undefined> {
    if (!this.#isWantedFor(plan)) return undefined;
    const recipe: Recipe = (folder) => planPreset({ ...request, temporaryPrefix: join(folder, 'cover-') });
    return await this.#encode(recipe, (log) => inputFault(plan, log)?.message);
  }

  async foretell(plan: Plan): Promise<void> {
    if (!this.#isWantedFor(plan)) return;
    const { notices } = this.coordinator;
    try {
      const { chunks } = await planChunks({ argv: plan.argv, chunkSec: this.#chunkSec, isPreset: true }, this.#ffprobe);
      const message = `would encode in ${chunks.length} chunks of about ${this.#chunkSec} s; the command shown is that of --chunk off`;
      notices.push({ code: 'chunks', message });
      this.count = chunks.length;
    } catch (error) {
      if (!(error instanceof NotChunkable)) throw error;
      notices.push({ code: 'one_piece', message: `would encode in one piece: ${error.message}` });
    }
  }

  #isWantedFor({ expected }: Plan): boolean {
    const { chunkSec } = this.coordinator.job.order;
    if (chunkSec !== undefined) return chunkSec !== 'off';
    return expected.durationSec > PRESET_CHUNKS_FROM_SEC && expected.streams.some(({ type }) => type === 'video');
  }

  async #encode(recipe: Recipe, damage: DamageIn): Promise<Encoded | undefined> {
    const { coordinator, command } = this;
    const startedAt = performance.now();
    let end: StepEnd & { output: string };
    try {
      readCommand(coordinator.job.order.argv);
      end = await this.#inChunks(coordinator.open(command), recipe, damage);
    } catch (error) {
      if (!(error instanceof NotChunkable)) throw error;
      command.run.signal.throwIfAborted();
      coordinator.inOnePiece(error.message);
      await coordinator.discard();
      if (!coordinator.reporter.isCoordinating) return undefined;
      end = await this.#inOneStep(coordinator.open(command), recipe);
    }
    // The caller still verifies and delivers.
    await coordinator.ownWork.begin(command.run.signal);
    const { exitCode, stderrTail: log, output } = end;
    if (exitCode === 0) await rename(output, join(command.run.sessionDir, this.#output));
    return {
      exitCode,
      log,
      stderrTail: log.slice(-LOG_CHARACTERS),
      durationMs: Math.round(performance.now() - startedAt),
    };
  }

  async #inChunks(place: Workplace, recipe: Recipe, damage: DamageIn): Promise<StepEnd & { output: string }> {
    const { steps, reporter, notices, job, log: shown } = this.coordinator;
    const { signal } = job.context;
    const { argv, before } = recipe(place.folder);
    const isPreset = job.order.preset !== undefined;
    const { input, options } = readCommand(argv);
    // Filters such as loudnorm and volumedetect log their measurements.
    const measures = !isPreset && options.some(({ name, value }) => name === 'filter' && MEASURING.test(value));
    const output = join(place.folder, `joined${extname(this.#output)}`);
    job.context.progress({ stage: 'planning chunks' });
    const {
      plan,
      log,
      notices: found,
    } = await encodeInChunks({
      ...{ argv, isPreset, output, signal, chunkSec: this.#chunkSec, cwd: job.order.cwd, workDir: place.folder },
      alsoReads: this.command.shown.map(({ path }) => path).filter((path) => statSync(path).isFile()),
      ffprobe: this.#ffprobe,
      step: async (kind, words, stop) => {
        for (const cover of kind === 'join' ? before : [])
          expectSuccess('extracting the cover', await steps.run(place.orderOf(['-y', ...cover.argv]), stop));
        const end = await steps.run(place.orderOf(words), stop);
        if (kind === 'audio' && measures) shown.write(Buffer.from(end.stderrTail));
        return judged(end, damage);
      },
      runner: (planned, stamp) => this.#runner(place, planned, { input, stamp, damage }),
      onPlan({ chunks }) {
        if (chunks.length > MAX_LIST_ENTRIES)
          throw new NotChunkable(`${MAX_LIST_ENTRIES} chunks can be joined; try longer ones`);
      },
      onProgress: (progress) => reporter.showChunks(progress),
    });
    this.count = plan.chunks.length;
    notices.push(...found.map(({ code, message }) => ({ code, message })));
    return { exitCode: 0, stderrTail: log, output };
  }

  /** It reports no free slot and no start, so two chunks are under way at a time. An encoder uses many cores itself. */
  #runner(
    place: Workplace,
    plan: ChunkPlan,
    source: { input: string; stamp: string; damage: DamageIn },
  ): ChunkRunner<LoggedChunk> {
    const { steps, job } = this.coordinator;
    return {
      capacity: async (avoid) => ({ hosts: avoid.length === 0 ? 1 : 0, freeSlots: 0 }),
      encode: async ({ chunk, signal, onProgress }) => {
        const { version, ffmpeg } = job.services.programs;
        const build = [version, statSync(ffmpeg, { throwIfNoEntry: false })?.mtimeMs];
        const file = `chunk-${chunk.index}-${digest([source.stamp, build]).slice(0, 8)}.${plan.chunkExtension}`;
        const output = join(place.folder, file);
        const argv = encodeArgv(plan, chunk, { input: source.input, output, version });
        const frames = frameCount(plan, chunk);
        // ffmpeg's own share counts from the length of the whole input.
        const end = await steps.run(place.orderOf(argv), signal, ({ detail = '' }) => {
          const done = /\bframe (\d+)/.exec(detail)?.[1];
          if (done !== undefined) onProgress(Math.min(1, Number(done) / frames));
        });
        expectSuccess(`chunk ${chunk.index + 1}`, end);
        const log = judged(end, source.damage).stderrTail;
        return {
          index: chunk.index,
          host: 'local',
          file,
          log,
          header: await verifyChunk(plan, chunk, output, this.#ffprobe),
        };
      },
    };
  }

  async #inOneStep(place: Workplace, recipe: Recipe): Promise<StepEnd & { output: string }> {
    const { steps, reporter, job } = this.coordinator;
    const { argv, before } = recipe(place.folder);
    const output = join(place.folder, `whole${extname(this.#output)}`);
    const options = argv.toSpliced(argv.lastIndexOf(readCommand(argv).output), 1).filter((word) => word !== '-n');
    let end: StepEnd = { exitCode: 0, stderrTail: '' };
    reporter.show(0, 'in one piece');
    for (const words of [...before.map((cover) => cover.argv), [...options, output]]) {
      end = await steps.run(place.orderOf(['-y', ...words]), job.context.signal, ({ percent = 0 }) =>
        reporter.show(percent / 100, 'in one piece'),
      );
      if (end.exitCode !== 0) break;
    }
    return { ...end, output };
  }
}

/** @throws NotChunkable */
function judged(end: StepEnd, damage: DamageIn): StepEnd {
  expectUndamaged(damage(end.stderrTail));
  return end.exitCode === 0 ? { ...end, stderrTail: end.stderrTail.slice(-LOG_CHARACTERS) } : end;
}

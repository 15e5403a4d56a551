/**
 * Implements `EncodeRunner` of `@reelhost/chunked` for an encode on this host. Each part is a local job, and the output
 * ends up in the coordinator's work folder.
 */

import { existsSync, readFileSync, statSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { extname, join } from 'node:path';
import {
  type ChunkPlan,
  encodeArgv,
  frameCount,
  NotChunkable,
  planChunks,
  readCommand,
  type StreamingFfprobe,
  verifyChunk,
} from '@reelhost/chunked';
import {
  type ChunkSource,
  chunkSecFor,
  type EncodeOrder,
  type EncodeRunner,
  encodeOn,
  type Fallback,
  type Joined,
  type Recipe,
  type StepKind,
} from '@reelhost/chunked/internal';
import { expectSuccess, type PipelineRunner } from '@reelhost/chunked/pipeline';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import type { Plan } from '@reelhost/media';
import type { JsonObject } from '@reelhost/sdk';
import { hostRoom } from '@reelhost/session-ops/session/disk-usage';
import { allowsDamage } from '../local/disk-failures.js';
import type { PreparedCommand } from '../local/own-command.js';
import { type OnePass, type PresetChunks, type PresetEnd, reportOf } from '../local/preset-run.js';
import { otherProgram } from '../local/refusals.js';
import type { Coordinator, Workplace } from './coordinator.js';
import { digest, type StepEnd } from './step-jobs.js';

/** Matches filters that write measurements to the log, such as loudnorm and volumedetect. */
const MEASURING = /print_format|detect\b|\b(?:astats|ebur128|drmeter|replaygain)\b/;
const LOG_CHARACTERS = 4_000;

/** Returns the functions that encode a job on this host, or predict its chunks for a dry run. */
export function onThisHost(coordinator: Coordinator, command: PreparedCommand, checkInput: () => void): PresetChunks {
  const { order, context } = coordinator.job;
  const ffprobe = coordinator.probeFor(command, checkInput);
  const onProgress: EncodeOrder['onProgress'] = (progress) => coordinator.reporter.showChunks(progress);
  const terms = { chunkSec: order.chunkSec, cwd: order.cwd, signal: context.signal, onProgress };
  return {
    encode: (request, onePass) =>
      encodeOn(new HostRunner(coordinator, command, ffprobe, onePass), { ...terms, request }),
    foretell: (plan) => foretell(coordinator, plan, ffprobe),
  };
}

async function foretell({ job, notices }: Coordinator, plan: Plan, ffprobe: StreamingFfprobe): Promise<JsonObject> {
  const chunkSec = chunkSecFor(job.order.chunkSec, plan);
  if (chunkSec === undefined) return {};
  try {
    const { chunks } = await planChunks({ argv: plan.argv, chunkSec, isPreset: true }, ffprobe);
    const message = `would encode in ${chunks.length} chunks of about ${chunkSec} s; the command shown is that of --chunk off`;
    notices.push({ code: 'chunks', message });
    return { chunks: chunks.length };
  } catch (error) {
    if (!(error instanceof NotChunkable)) throw error;
    notices.push({ code: 'one_piece', message: `would encode in one piece: ${error.message}` });
    return {};
  }
}

class HostRunner implements EncodeRunner<PresetEnd> {
  readonly #startedAt = performance.now();
  readonly #output: string;
  #opened: Workplace | undefined;
  #resumesOnePiece = false;

  constructor(
    private readonly coordinator: Coordinator,
    private readonly command: PreparedCommand,
    readonly ffprobe: StreamingFfprobe,
    private readonly onePass: OnePass,
  ) {
    this.#output = command.verdict.outputs[0] ?? '';
  }

  get #workplace(): Workplace {
    this.#opened ??= this.coordinator.open(this.command);
    return this.#opened;
  }

  /**
   * The file that records why this attempt fell back to an unchunked encode. A restarted coordinator that finds the
   * file waits for the existing unchunked part. Submitting a new part would reset the count of its crashes.
   */
  get #fallbackFile(): string {
    const { jobId, attempt } = this.coordinator.job.context;
    return join(this.#workplace.folder, `one-piece-${digest([jobId, attempt])}`);
  }

  async open(): ReturnType<EncodeRunner<PresetEnd>['open']> {
    const workDir = this.#workplace.folder;
    this.#resumesOnePiece = existsSync(this.#fallbackFile);
    if (this.#resumesOnePiece) throw new NotChunkable(readFileSync(this.#fallbackFile, 'utf8'));
    this.coordinator.job.context.progress({ stage: 'planning chunks' });
    const alsoReads = this.command.shown.map(({ path }) => path).filter((path) => statSync(path).isFile());
    const { cache } = this.command.run;
    const reclaimableBytes = async (folder: string, wantedBytes?: number): Promise<number> => {
      // If less than `wantedBytes` is available, wait until the space of recently removed files, such as evicted cache
      // entries, shows as free.
      await hostRoom(folder, 0, cache, wantedBytes);
      return cache?.folder.bytesOnDiskOf(folder) ?? 0;
    };
    return { workDir, output: join(workDir, `joined${extname(this.#output)}`), alsoReads, reclaimableBytes };
  }

  async ffmpeg(kind: StepKind, argv: readonly string[], signal: AbortSignal | undefined): Promise<StepEnd> {
    const { steps, job } = this.coordinator;
    const end = await steps.run(this.#workplace.orderOf(argv), signal ?? job.context.signal);
    if (kind === 'audio' && job.order.preset === undefined) {
      const { options } = readCommand(job.order.argv);
      if (options.some(({ name, value }) => name === 'filter' && MEASURING.test(value)))
        this.coordinator.log(end.stderrTail);
    }
    return end;
  }

  /**
   * Returns the `PipelineRunner` that encodes each chunk as a local job. It reports no free slots and never reports
   * that a chunk has started, so the scheduler submits only the two chunks that it always queues ahead. Two at a time
   * are enough, because one encoder uses many cores.
   */
  chunks(plan: ChunkPlan, { input, workDir, stamp, checkLog }: ChunkSource): PipelineRunner {
    const { steps, job } = this.coordinator;
    return {
      capacity: async (avoid) => ({ hosts: avoid.length === 0 ? 1 : 0, freeSlots: 0 }),
      encode: async ({ chunk, signal, onProgress }) => {
        const { version, ffmpeg } = job.services.programs;
        const build = [version, statSync(ffmpeg, { throwIfNoEntry: false })?.mtimeMs];
        const file = `chunk-${chunk.index}-${digest([stamp, build]).slice(0, 8)}.${plan.chunkExtension}`;
        const output = join(workDir, file);
        const argv = encodeArgv(plan, chunk, { input, output, version });
        // Compute the chunk's progress from its frames, because ffmpeg's own percentage refers to the whole input.
        const end = await steps.run(this.#workplace.orderOf(argv), signal, ({ frame }) => {
          if (frame !== undefined) onProgress(Math.min(1, frame / frameCount(plan, chunk)));
        });
        expectSuccess(`chunk ${chunk.index + 1}`, end);
        checkLog(end.stderrTail);
        const header = await verifyChunk(plan, chunk, output, this.ffprobe);
        return { index: chunk.index, host: 'local', file, log: end.stderrTail.slice(-LOG_CHARACTERS), header };
      },
    };
  }

  async joined({ path, chunks, notices, log }: Joined): Promise<PresetEnd> {
    const { order, services } = this.coordinator.job;
    const end = await this.#handOver({ exitCode: 0, stderrTail: log }, path);
    const others = order.preset === undefined ? otherProgram(order, services.programs) : [];
    return { ...end, report: { notices: [...reportOf(notices).notices, ...others], chunks } };
  }

  async unchunked(fallback?: Fallback): Promise<PresetEnd> {
    const { coordinator, onePass } = this;
    if (fallback === undefined) return await onePass.run();
    coordinator.inOnePiece(fallback.reason);
    if (!this.#resumesOnePiece || fallback.recipe === undefined) {
      await coordinator.discard();
      this.#opened = undefined;
      if (coordinator.modes.hasSlot || fallback.recipe === undefined) return await onePass.run();
      writeWhole(this.#fallbackFile, fallback.reason);
    }
    const output = join(this.#workplace.folder, `whole${extname(this.#output)}`);
    const end = await this.#inOneStep(fallback.recipe, output);
    return await onePass.validate({ ...(await this.#handOver(end, output)), log: end.stderrTail });
  }

  async #inOneStep(recipe: Recipe, output: string): Promise<StepEnd> {
    const { steps, reporter, job } = this.coordinator;
    const { argv, covers } = recipe.commandsIn(this.#workplace.folder);
    const options = argv.toSpliced(argv.lastIndexOf(readCommand(argv).output), 1).filter((word) => word !== '-n');
    let end: StepEnd = { exitCode: 0, stderrTail: '' };
    reporter.show(0, 'in one piece');
    for (const words of [...covers, ['-y', ...options, output]]) {
      const order = { ...this.#workplace.orderOf(words), allowDamaged: allowsDamage(job.order) };
      end = await steps.run(order, job.context.signal, ({ percent = 0 }) =>
        reporter.show(percent / 100, 'in one piece'),
      );
      if (end.exitCode !== 0) break;
    }
    return end;
  }

  async #handOver({ exitCode, stderrTail }: StepEnd, path: string): Promise<Omit<PresetEnd, 'report'>> {
    const { signal, sessionDir } = this.command.run;
    await this.coordinator.modes.deliver(signal);
    if (exitCode === 0) await rename(path, join(sessionDir, this.#output));
    const durationMs = Math.round(performance.now() - this.#startedAt);
    return { exitCode, stderrTail: stderrTail.slice(-LOG_CHARACTERS), durationMs };
  }
}

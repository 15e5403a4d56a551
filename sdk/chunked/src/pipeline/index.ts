/**
 * Runs a chunked encode: it plans the chunks, encodes them and the audio, and joins the results. An interrupted encode
 * resumes from its work folder. The caller supplies the functions that run ffmpeg and ffprobe.
 */
import { rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { failureReason, type Notice } from '@reelhost/media';
import { type Option, readCommand } from '../command.js';
import { NotChunkable } from '../not-chunkable.js';
import type { StreamingFfprobe } from '../packets.js';
import { type ChunkPlan, type ChunkRequest, planChunks } from '../plan.js';
import { chunkIdentity } from '../preset-options.js';
import { type ChunkRunner, encodeChunks, type ScheduleOptions } from '../schedule.js';
import { audioArgv, concatList, joinArgv } from '../steps.js';
import { verifyJoined, verifyPlannedEnd } from '../verify.js';
import { expectSpace, expectSuccess, flush, type StepEnd } from './disk.js';
import { stampOf } from './stamp.js';
import { type LoggedChunk, WorkFolder } from './work-folder.js';

export { expectSuccess, type LoggedChunk, type StepEnd };

export interface PipelineRunner extends ChunkRunner<LoggedChunk> {
  /** Finds and verifies chunks that an earlier run finished but could not record. */
  recover?(recorded: readonly LoggedChunk[]): Promise<LoggedChunk[]>;
  /** Cleans up once all attempts to encode chunks have ended, whether or not they succeeded. */
  close?(): Promise<void>;
}

export interface PipelineOrder extends ChunkRequest {
  /** The base folder of relative paths, both here and for the programs. */
  readonly cwd?: string | undefined;
  /** The folder for intermediate files. It belongs to this encode alone, and the caller removes it. */
  readonly workDir: string;
  /** Where the join writes: a temporary name with the output's extension. */
  readonly output: string;
  /** The files that filters read. A change to one of them counts as a change of the input. */
  readonly alsoReads?: readonly string[];
  readonly signal?: AbortSignal | undefined;
  readonly ffprobe: StreamingFfprobe;
  step(kind: 'audio' | 'join', argv: readonly string[], signal: AbortSignal): Promise<StepEnd>;
  /** Creates the runner of the chunks. `stamp` is a fingerprint that changes with the command and the input. */
  runner(plan: ChunkPlan, stamp: string): PipelineRunner;
  /**
   * Returns how many used bytes on the folder's disk can be freed on demand, such as those of a cache. They count as
   * free space.
   */
  reclaimableBytes?(folder: string, wantedBytes?: number): number | Promise<number>;
  /** Receives the log of each chunk and step, and may throw to reject it. */
  checkLog?(log: string): void;
  onPlan?(plan: ChunkPlan): void;
  readonly onProgress?: ScheduleOptions<LoggedChunk>['onProgress'] | undefined;
}

export interface PipelineResult {
  readonly plan: ChunkPlan;
  readonly notices: readonly Notice[];
  /** The logs of all steps. */
  readonly log: string;
}

/** Reports that the input changed during the encode. The next run starts from the beginning. */
export class InputChanged extends Error {
  override readonly name = 'InputChanged';
  readonly code = 'input_changed';
}

/** The version of the work folder's format. Raise it when the stored plan or the records change their form. */
const FORMAT = 2;
/**
 * The output rate (2 Mbit/s) from which the free space needed for the chunks is estimated, unless the input's rate is
 * lower. The real size is known only once the chunks exist, and is checked before the join.
 */
const ASSUMED_BYTES_PER_SEC = 250_000;
/** How much of the end of a step's log is kept and recorded. The log is checked before it is cut. */
const MAX_LOG_CHARACTERS = 64 * 1024;

/**
 * Encodes in chunks, and reuses what earlier runs left in the work folder.
 * @throws NotChunkable, InputChanged, an Error with the code ENOSPC, and whatever the callbacks throw
 */
export async function encodeInChunks(order: PipelineOrder): Promise<PipelineResult> {
  const { cwd = '.', chunkSec, isPreset = false, alsoReads = [] } = order;
  const { input, container, options } = readCommand(order.argv);
  const files = [input.replace(/^file:/, ''), ...alsoReads].map((path) => resolve(cwd, path));
  const stampWith = (some: readonly Option[]): Promise<string> =>
    stampOf([FORMAT, container, some, chunkSec, isPreset], files);
  const stamp = (): Promise<string> => stampWith(isPreset ? chunkIdentity(options) : options);
  const folder = await WorkFolder.open(resolve(cwd, order.workDir), await stamp());
  const expectUnchanged = async (): Promise<void> => {
    if ((await stamp()) !== folder.stamp) throw new InputChanged(`${input} changed during the encode; run it again`);
  };
  try {
    const commandStamp = await stampWith(options);
    const plan = await planIn(folder, order, commandStamp);
    const audio = `audio-${commandStamp.slice(0, 8)}.${plan.audioExtension}`;
    return await new Pipeline(order, folder, plan, input, audio, expectUnchanged).run();
  } catch (error) {
    if (error instanceof NotChunkable) await Promise.all([expectUnchanged(), expectSpace(folder.path, 0)]);
    throw error;
  }
}

/**
 * Returns the stored plan, or makes one. If an earlier reelhost release stored the plan for different audio or tag
 * options, its chunks are kept, and its tracks and muxer options are planned again.
 */
async function planIn(folder: WorkFolder, order: PipelineOrder, commandStamp: string): Promise<ChunkPlan> {
  const { plan: stored, commandStamp: storedStamp = folder.stamp } = folder.found[0] ?? {};
  if (stored !== undefined && storedStamp === commandStamp) return stored;
  const fresh = await planChunks(order, order.ffprobe);
  await verifyPlannedEnd(fresh, readCommand(order.argv).input, order.ffprobe);
  const plan = stored === undefined ? fresh : { ...stored, tracks: fresh.tracks, muxerOptions: fresh.muxerOptions };
  await folder.add({ plan, commandStamp });
  return plan;
}

/**
 * Forces an unchunked encode if there is a `finding`, a message about damaged input. A decoder that starts in the
 * middle of the video may conceal the damage differently from one that reads all of it.
 * @throws NotChunkable
 */
export function expectUndamaged(finding: string | undefined): void {
  if (finding !== undefined) throw new NotChunkable(`the input may be damaged: ${failureReason(finding) ?? finding}`);
}

class Pipeline {
  readonly #stop = new AbortController();
  readonly #signal: AbortSignal;

  constructor(
    private readonly order: PipelineOrder,
    private readonly folder: WorkFolder,
    private readonly plan: ChunkPlan,
    private readonly input: string,
    private readonly audioFile: string,
    private readonly expectUnchanged: () => Promise<void>,
  ) {
    this.#signal = AbortSignal.any([this.#stop.signal, ...(order.signal ? [order.signal] : [])]);
  }

  async run(): Promise<PipelineResult> {
    const { order, folder, plan } = this;
    const runner = order.runner(plan, folder.stamp);
    const recorded = folder.found.flatMap(({ chunk }) => chunk ?? []);
    const finished = [...recorded, ...((await runner.recover?.(recorded)) ?? [])];
    const reused = new Set(finished.map(({ index }) => index)).size;
    const sourceBytes = plan.chunks.reduce((sum, { part }) => sum + part.bytes, 0);
    const bytes = Math.min(sourceBytes, plan.durationSec * ASSUMED_BYTES_PER_SEC) * (1 - reused / plan.chunks.length);
    await expectSpace(folder.path, bytes - ((await order.reclaimableBytes?.(folder.path, bytes)) ?? 0));
    order.onPlan?.(plan);
    const both = [this.#encodeVideo(runner, finished).finally(() => runner.close?.()), this.#encodeAudio()] as const;
    const [chunks, audioLog] = await Promise.all(both).catch(async (error: unknown) => {
      this.#stop.abort(order.signal?.reason);
      await Promise.allSettled(both);
      throw error;
    });
    const logs = [...chunks.map(({ log }) => log), audioLog, await this.#join(chunks)];
    const resumed = { code: 'resumed', message: `resumed with ${reused} of ${chunks.length} chunks finished` };
    return { plan, notices: [...plan.notices, ...(reused > 0 ? [resumed] : [])], log: logs.join('\n') };
  }

  #encodeVideo(runner: ChunkRunner<LoggedChunk>, finished: readonly LoggedChunk[]): Promise<LoggedChunk[]> {
    const { onProgress } = this.order;
    const recording: ChunkRunner<LoggedChunk> = {
      capacity: (avoid) => runner.capacity(avoid),
      encode: async (attempt) => {
        const chunk = await runner.encode(attempt);
        await this.expectUnchanged();
        this.order.checkLog?.(chunk.log);
        await this.folder.add({ chunk });
        return chunk;
      },
    };
    return encodeChunks(this.plan, recording, { finished, signal: this.#signal, ...(onProgress && { onProgress }) });
  }

  async #encodeAudio(): Promise<string> {
    const earlier = this.folder.found.find(({ audio }) => audio?.file === this.audioFile)?.audio;
    const argv = audioArgv(this.plan, { input: this.input, output: join(this.order.workDir, this.audioFile) });
    if (earlier !== undefined || argv === undefined) return earlier?.log ?? '';
    const log = await this.#step('audio', argv);
    await this.folder.add({ audio: { file: this.audioFile, log } });
    return log;
  }

  async #join(chunks: readonly LoggedChunk[]): Promise<string> {
    const { plan, input, folder } = this;
    const { cwd = '.', workDir, output, ffprobe } = this.order;
    const [list, audio, path] = [join(workDir, 'list.txt'), join(workDir, this.audioFile), resolve(cwd, output)];
    let bytes = 0;
    for (const { file } of chunks) bytes += (await stat(join(folder.path, file))).size;
    // Remove the output of an interrupted join first, so that its space counts as free.
    await rm(path, { force: true });
    await expectSpace(dirname(path), bytes - ((await this.order.reclaimableBytes?.(dirname(path), bytes)) ?? 0));
    // Flush the list of chunks, because after a power cut the join's job may restart before this code rewrites the
    // list.
    await writeFile(resolve(cwd, list), concatList(plan, chunks), { flush: true });
    const log = await this.#step('join', joinArgv(plan, { input, list, audio, output }));
    await Promise.all([verifyJoined(plan, output, ffprobe), flush(path)]);
    return log;
  }

  async #step(kind: 'audio' | 'join', argv: readonly string[]): Promise<string> {
    const end = await this.order.step(kind, argv, this.#signal);
    this.#signal.throwIfAborted();
    expectSuccess(`the ${kind} step`, end);
    await this.expectUnchanged();
    this.order.checkLog?.(end.stderrTail);
    return end.stderrTail.slice(-MAX_LOG_CHARACTERS);
  }
}

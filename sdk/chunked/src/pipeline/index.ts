/** A whole chunked encode that resumes from a folder: plan, chunks and audio, join. The caller runs the programs. */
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
  /** Cleans up after the last attempt. */
  close?(): Promise<void>;
}

export interface PipelineOrder extends ChunkRequest {
  /** Where relative paths start, also for the programs. */
  readonly cwd?: string | undefined;
  /** For this encode alone. The caller removes it. */
  readonly workDir: string;
  /** Where the join writes: a temporary name with the output's extension. */
  readonly output: string;
  /** The files that filters read. A change counts as a change of the input. */
  readonly alsoReads?: readonly string[];
  readonly signal?: AbortSignal | undefined;
  readonly ffprobe: StreamingFfprobe;
  step(kind: 'audio' | 'join', argv: readonly string[], signal: AbortSignal): Promise<StepEnd>;
  /** `stamp` changes with the command and the input. */
  runner(plan: ChunkPlan, stamp: string): PipelineRunner;
  /** Space on the disk of a folder that is given back when it is needed, such as a cache's. */
  reclaimableBytes?(folder: string, wantedBytes?: number): number | Promise<number>;
  /** May throw to reject a step. */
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

/** The next run starts from the beginning. */
export class InputChanged extends Error {
  override readonly name = 'InputChanged';
  readonly code = 'input_changed';
}

/** Raise it when the plan or the record changes its form. */
const FORMAT = 2;
/** The output's size is unknown at first, so the first check assumes at most 2 Mbit/s. The one before the join is exact. */
const ASSUMED_BYTES_PER_SEC = 250_000;
/** Of a step, once it has been checked in full. It goes into the record. */
const MAX_LOG_CHARACTERS = 64 * 1024;

/** @throws NotChunkable, InputChanged, an Error with the code ENOSPC, and whatever the callbacks throw */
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

/** The stored plan, or a new one. A plan of an earlier release keeps its chunks, and gets today's audio and tags. */
async function planIn(folder: WorkFolder, order: PipelineOrder, commandStamp: string): Promise<ChunkPlan> {
  const { plan: stored, commandStamp: storedStamp = folder.stamp } = folder.found[0] ?? {};
  if (stored !== undefined && storedStamp === commandStamp) return stored;
  const fresh = await planChunks(order, order.ffprobe);
  await verifyPlannedEnd(fresh, readCommand(order.argv).input, order.ffprobe);
  const plan = stored === undefined ? fresh : { ...stored, tracks: fresh.tracks, muxerOptions: fresh.muxerOptions };
  await folder.add({ plan, commandStamp });
  return plan;
}

/** A decoder that starts midway may conceal damage in another way, so one piece decides. @throws NotChunkable */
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
    // An interrupted join must not take the space of this one.
    await rm(path, { force: true });
    await expectSpace(dirname(path), bytes - ((await this.order.reclaimableBytes?.(dirname(path), bytes)) ?? 0));
    // The join may be a durable job, which starts again after a power cut before this code does.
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

/** Adapts a fleet to `@reelhost/chunked`. The fleet's runners encode, and this host plans, cuts, verifies and joins. */
import { createHash, randomUUID } from 'node:crypto';
import { chmod, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, extname, join, resolve } from 'node:path';
import { type ChunkPlan, NotChunkable, type StreamingFfprobe } from '@reelhost/chunked';
import type { ChunkSource, EncodeRunner, Fallback, Joined, StepKind } from '@reelhost/chunked/internal';
import type { PipelineRunner, StepEnd } from '@reelhost/chunked/pipeline';
import { pathExists, throwIfDiskError } from '@reelhost/daemon/fs/disk-errors';
import { replaceFile } from '@reelhost/daemon/fs/file-replacement';
import { inheritPermissions } from '@reelhost/daemon/fs/inherited-permissions';
import { flushFolder } from '@reelhost/daemon/platform/flush';
import { makeFolder } from '../files/local-files.js';
import { localJobIn } from '../session/local-job.js';
import { FleetChunkRunner } from './chunk-runner.js';
import { clearGroup, FIRST_ANSWER_WITHIN_MS, type Fleet } from './job-group.js';
import { type LocalTools, localTools, ToolMissing } from './local-tools.js';
import type { EncodeOptions, EncodeResult } from './request.js';
import type { StoredOutputs } from './stored-outputs.js';
import { encodeWhole, type WholeEncode } from './whole.js';

export class FleetRunner implements EncodeRunner<EncodeResult> {
  readonly #tools: LocalTools;
  readonly #output: string;
  readonly #workDir: string;
  readonly #joined: string;
  #group: string | undefined;
  #isOpen = false;

  constructor(
    private readonly fleet: Fleet,
    private readonly whole: WholeEncode,
    private readonly options: EncodeOptions,
    private readonly stored: StoredOutputs | undefined,
  ) {
    const { cwd = '.', tools = localTools({ cwd }) } = options;
    const named = [...whole.names.outputs.values()].at(-1) ?? '';
    const hidden = `.reelhost-${createHash('sha256').update(named).digest('hex').slice(0, 16)}`;
    this.#tools = tools;
    this.#output = options.placeOutput?.(named) ?? named;
    this.#workDir = resolve(cwd, options.workDir ?? dirname(this.#output), `${hidden}-chunks`);
    this.#joined = join(dirname(this.#output), `${hidden}-joined`, `${hidden}${extname(named)}`);
  }

  readonly ffprobe: StreamingFfprobe = (argv, onStdout) =>
    unlessMissing(this.#tools.ffprobe(argv, onStdout, this.options.signal));

  ffmpeg(kind: StepKind, argv: readonly string[], signal: AbortSignal | undefined): Promise<StepEnd> {
    return unlessMissing(this.#tools.ffmpeg(argv, signal, kind));
  }

  async open(): ReturnType<EncodeRunner<EncodeResult>['open']> {
    const workDir = this.#workDir;
    this.#isOpen = true;
    for (const folder of [workDir, dirname(this.#joined)]) {
      await makeFolder(folder);
      // Keep the new content private while the file that it will replace may be.
      if (pathExists(this.#output)) await chmod(folder, 0o700).catch(throwIfDiskError);
    }
    for (const name of await readdir(workDir)) if (/^part-|\.partial$/.test(name)) await rm(join(workDir, name));
    this.#group = await this.#takeOverGroup();
    return { workDir, output: this.#joined, alsoReads: [...this.whole.names.inputs.values()].slice(1) };
  }

  chunks(plan: ChunkPlan, source: ChunkSource): PipelineRunner {
    const tools: LocalTools = {
      ffmpeg: (...call) => unlessMissing(this.#tools.ffmpeg(...call)),
      ffprobe: (...call) => unlessMissing(this.#tools.ffprobe(...call)),
    };
    const group = this.#group === undefined ? {} : { group: this.#group };
    return new FleetChunkRunner(this.fleet, plan, { ...this.options, ...source, ...group, tools });
  }

  async joined({ path, chunks, notices }: Joined): Promise<EncodeResult> {
    await inheritPermissions(path, this.#output);
    await replaceFile(path, this.#output);
    await flushFolder(dirname(this.#output));
    return { outputs: [this.#output], notices, log: '', chunks };
  }

  async unchunked(fallback?: Fallback): Promise<EncodeResult> {
    await this.close({ keepsChunks: false });
    if (fallback !== undefined) this.options.onFallback?.(fallback.reason);
    return await encodeWhole(this.fleet, this.whole, this.options, { stored: this.stored, fallback: fallback?.reason });
  }

  /** Removes the temporary files. */
  async close({ keepsChunks }: { keepsChunks: boolean }): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    await rm(dirname(this.#joined), { recursive: true, force: true });
    if (!keepsChunks) await rm(this.#workDir, { recursive: true, force: true });
  }

  /**
   * Chooses the job group's id and stores it in the work folder, so that the next call can find the jobs and files that
   * a killed call left at the gateway. If the folder names another group, that group is cleared first.
   */
  async #takeOverGroup(): Promise<string> {
    const file = join(this.#workDir, 'group');
    const earlier = await readFile(file, 'utf8').catch(() => '');
    const group = this.options.group ?? (earlier || randomUUID());
    if (group === earlier) return group;
    if (earlier !== '') {
      // End the known jobs first, or the cancels of `clearGroup` would later be taken for the operator's.
      const retryOptions = { until: Date.now() + FIRST_ANSWER_WITHIN_MS, signal: this.options.signal };
      await localJobIn(this.options).openJobs.settle(this.fleet.api, retryOptions);
      await clearGroup(this.fleet, { ...this.options, group: earlier });
    }
    await writeFile(file, group, { flush: true });
    return group;
  }
}

/**
 * Turns `ToolMissing` into `NotChunkable`, so that the encode falls back to one piece on a runner. Only a chunked
 * encode needs ffmpeg and ffprobe on this host.
 */
function unlessMissing(end: Promise<StepEnd>): Promise<StepEnd> {
  return end.catch((error: unknown) => {
    throw error instanceof ToolMissing ? new NotChunkable(error.message) : error;
  });
}

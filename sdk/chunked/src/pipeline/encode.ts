/**
 * Decides whether to encode in chunks, with which commands, and when to fall back to an unchunked encode. The caller's
 * `EncodeRunner` decides only where the programs run. An encode chooses the chunk length and the commands, plans the
 * chunks, encodes them and the audio, joins them, and verifies the output. `NotChunkable` at any point leads to one
 * unchunked encode.
 */
import { basename } from 'node:path';
import {
  type Ffprobe,
  MediaError,
  type Notice,
  numberOf,
  type Plan,
  type PlanRequest,
  planPreset,
  probeCopiedAudio,
  probeMedia,
} from '@reelhost/media';
import { readCommand } from '../command.js';
import { NotChunkable } from '../not-chunkable.js';
import { type ChunkPlan, DEFAULT_CHUNK_SEC, PRESET_CHUNKS_FROM_SEC } from '../plan.js';
import { expectSuccess } from './disk.js';
import { encodeInChunks, type PipelineOrder, type PipelineRunner } from './index.js';
import { commandRecipe, presetRecipe, type Recipe } from './recipe.js';
import type { Programs } from './step-kinds.js';

type UnprobedPreset = Omit<PlanRequest, 'probe' | 'capabilities'>;

export interface EncodeOrder extends Pick<PipelineOrder, 'cwd' | 'signal' | 'onProgress'> {
  /** A command, or a preset. A caller that has probed the preset's input passes the whole `PlanRequest`. */
  readonly request: { readonly argv: readonly string[] } | UnprobedPreset | PlanRequest;
  /** Default: see {@link chunkSecFor}. */
  readonly chunkSec: number | 'off' | undefined;
}

/** Runs an encode on this host or on a fleet. A successful encode ends with a call of `joined` or `unchunked`. */
export interface EncodeRunner<Result> extends Programs {
  /** Prepares the folder from which the encode resumes. Called only if chunks are tried. */
  open(): Promise<Pick<PipelineOrder, 'workDir' | 'output' | 'alsoReads' | 'reclaimableBytes'>>;
  /** Creates the runner that encodes this plan's chunks. @throws NotChunkable */
  chunks(plan: ChunkPlan, source: ChunkSource): PipelineRunner;
  /** Receives the joined and verified output file, and returns the encode's result. */
  joined(joined: Joined): Promise<Result>;
  /** Discards any chunks and encodes in one pass. `fallback` is given if chunks were wanted but are not possible. */
  unchunked(fallback?: Fallback): Promise<Result>;
}

export interface ChunkSource extends Pick<Recipe, 'checkLog'> {
  readonly input: string;
  readonly workDir: string;
  /** A fingerprint that changes with the command and the input. */
  readonly stamp: string;
}

export interface Joined {
  readonly path: string;
  readonly chunks: number;
  readonly notices: readonly Notice[];
  readonly log: string;
}

export interface Fallback {
  /** Why the encode is not chunked, as a clause for the user. */
  readonly reason: string;
  /** Undefined if a preset's input could not be probed. */
  readonly recipe: Recipe | undefined;
}

/** The maximum number of chunks. It keeps the list of chunks for the join below the argv validator's limit of 1 MiB. */
const MAX_CHUNKS = 10_000;

/**
 * Runs an encode, in chunks if they are wanted and possible.
 * @throws MediaError if a preset rejects the input. Errors of `encodeInChunks` (except NotChunkable) and of `runner`
 * are passed on.
 */
export async function encodeOn<Result>(runner: EncodeRunner<Result>, order: EncodeOrder): Promise<Result> {
  let choice: Choice | undefined;
  let joined: Joined | undefined;
  try {
    choice = await choose(runner, order);
    joined = choice && (await inChunks(runner, order, choice));
  } catch (error) {
    if (!(error instanceof NotChunkable)) throw error;
    order.signal?.throwIfAborted();
    return await runner.unchunked({ reason: error.message, recipe: choice?.recipe });
  }
  return await (joined === undefined ? runner.unchunked() : runner.joined(joined));
}

/**
 * Returns the chunk length in seconds, or undefined for an unchunked encode. If `wanted` is undefined, an encode is
 * chunked only if it uses a preset and its video is longer than {@link PRESET_CHUNKS_FROM_SEC}.
 */
export function chunkSecFor(wanted: EncodeOrder['chunkSec'], preset?: Pick<Plan, 'expected'>): number | undefined {
  if (wanted !== undefined) return wanted === 'off' ? undefined : wanted;
  const { durationSec = 0, streams = [] } = preset?.expected ?? {};
  const isLongVideo = durationSec > PRESET_CHUNKS_FROM_SEC && streams.some(({ type }) => type === 'video');
  return isLongVideo ? DEFAULT_CHUNK_SEC : undefined;
}

interface Choice {
  readonly chunkSec: number;
  readonly recipe: Recipe;
}

async function choose(programs: Programs, order: EncodeOrder): Promise<Choice | undefined> {
  const { request, chunkSec: wanted, signal } = order;
  if (wanted === 'off') return undefined;
  if ('argv' in request) {
    const chunkSec = chunkSecFor(wanted);
    return chunkSec === undefined ? undefined : { chunkSec, recipe: commandRecipe(request.argv) };
  }
  const ffprobe: Ffprobe = async (argv) => {
    const pieces: string[] = [];
    return { ...(await programs.ffprobe(argv, (text) => pieces.push(text))), stdout: pieces.join('') };
  };
  if ('probe' in request) {
    const chunkSec = chunkSecFor(wanted, planPreset(request));
    return chunkSec === undefined ? undefined : { chunkSec, recipe: presetRecipe(request, ffprobe) };
  }
  const { input, preset } = request;
  // Leave ffmpeg's capabilities unknown, because the gateway finds runners with the needed encoders and filters, and
  // each chunk gets the options for its runner's ffmpeg version.
  const capabilities = { version: '', encoders: [], filters: [] };
  const probed = { ...request, capabilities, probe: await probeMedia(input, ffprobe, basename(input)) };
  const chunkSec = wanted ?? defaultChunkSec(probed);
  if (chunkSec === undefined) return undefined;
  const ffmpeg = async (argv: string[]): Promise<string> => (await programs.ffmpeg('scan', argv, signal)).stderrTail;
  const probe = await probeCopiedAudio(input, probed.probe, preset, { ffprobe, ffmpeg });
  return { chunkSec, recipe: presetRecipe({ ...probed, probe }, ffprobe) };
}

/**
 * Returns a preset's default chunk length, or undefined for an unchunked encode. If the preset rejects an input that is
 * too short for chunks anyway, the error is ignored, because the host that encodes it may have a newer ffmpeg.
 */
function defaultChunkSec(request: PlanRequest): number | undefined {
  try {
    return chunkSecFor(undefined, planPreset(request));
  } catch (error) {
    if (!(error instanceof MediaError) || numberOf(request.probe.format.duration) > PRESET_CHUNKS_FROM_SEC) throw error;
    return undefined;
  }
}

async function inChunks<Result>(runner: EncodeRunner<Result>, order: EncodeOrder, choice: Choice): Promise<Joined> {
  const { chunkSec, recipe } = choice;
  const { isPreset, checkLog } = recipe;
  const { cwd, signal, onProgress } = order;
  // Parse the command before `open`, so that a command that cannot be chunked leaves no folder.
  const { input } = readCommand(recipe.commandsIn('.').argv);
  const paths = await runner.open();
  const { covers, argv } = recipe.commandsIn(paths.workDir);
  const { plan, log, notices } = await encodeInChunks({
    ...{ ...paths, argv, isPreset, chunkSec, checkLog, cwd, signal, onProgress },
    ffprobe: runner.ffprobe,
    async step(kind, words, stop) {
      for (const cover of kind === 'join' ? covers : [])
        expectSuccess('extracting the cover', await runner.ffmpeg('cover', cover, stop));
      return await runner.ffmpeg(kind, words, stop);
    },
    runner(planned, stamp) {
      if (planned.chunks.length > MAX_CHUNKS)
        throw new NotChunkable(`${MAX_CHUNKS} chunks can be joined; try longer ones`);
      return runner.chunks(planned, { input, workDir: paths.workDir, stamp, checkLog });
    },
  });
  const found = await recipe.verify(paths.output, log);
  return { path: paths.output, chunks: plan.chunks.length, notices: [...notices, ...found], log };
}

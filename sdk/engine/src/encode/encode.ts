/** `engine.encode`: in chunks if they are wanted and exact, otherwise in one piece. */
import { createHash, randomUUID } from 'node:crypto';
import { readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, extname, join, resolve } from 'node:path';
import { DEFAULT_CHUNK_SEC, MIN_CHUNK_SEC, NotChunkable, readCommand } from '@reelhost/chunked';
import { encodeInChunks, expectUndamaged } from '@reelhost/chunked/pipeline';
import { damageIn, MediaError } from '@reelhost/media';
import { MediaRejected } from '../errors.js';
import { flushFolder, makeFolder } from '../folders.js';
import { throwIfCancelled } from '../gateway-api.js';
import { FleetChunkRunner } from './chunk-runner.js';
import type { Fleet } from './job-group.js';
import { localTools, ToolMissing } from './local-tools.js';
import { withOutputLocks } from './output-lock.js';
import { presetRecipe, type Recipe } from './preset-recipe.js';
import type { SessionNames } from './remote-command.js';
import type { EncodeOptions, EncodeRequest, EncodeResult } from './request.js';
import { withWaits } from './waits.js';
import { encodeWhole, prepareWhole, type WholeEncode } from './whole.js';

export async function encode(fleet: Fleet, given: EncodeRequest, options: EncodeOptions): Promise<EncodeResult> {
  const request = 'argv' in given && given.argv[0] === 'ffmpeg' ? { argv: given.argv.slice(1) } : given;
  const { chunkSec = 'argv' in request ? 'off' : DEFAULT_CHUNK_SEC } = options;
  if (chunkSec !== 'off' && !(typeof chunkSec === 'number' && chunkSec >= MIN_CHUNK_SEC)) {
    throw new TypeError(`chunkSec must be 'off' or a number from ${MIN_CHUNK_SEC}, not ${chunkSec}`);
  }
  const whole = prepareWhole(request, options);
  const placed = new Map([...whole.names.outputs.values()].map((path) => [path, options.placeOutput?.(path) ?? path]));
  const settled = { ...options, placeOutput: (path: string) => placed.get(path) ?? path };
  // A program that listens to nothing would seem to hang.
  const warn = (why: string | undefined): void => {
    if (options.onEvent === undefined && why?.includes('busy') === false) fleet.warn(`the work waits: ${why}`);
  };
  return await withOutputLocks([...placed.values()], () =>
    withWaits(fleet, options.onWaiting ?? warn, (observed) =>
      withFallback(observed, request, whole, chunkSec, settled),
    ),
  );
}

async function withFallback(
  fleet: Fleet,
  request: EncodeRequest,
  whole: WholeEncode,
  chunkSec: number | 'off',
  options: EncodeOptions,
): Promise<EncodeResult> {
  try {
    const result = chunkSec === 'off' ? undefined : await inChunks(fleet, request, whole.names, chunkSec, options);
    return result ?? (await encodeWhole(fleet, whole, options));
  } catch (error) {
    throwIfCancelled(options.signal);
    if (error instanceof MediaError) throw new MediaRejected(error);
    if (!(error instanceof NotChunkable || error instanceof ToolMissing)) throw error;
    options.onFallback?.(error.message);
    return { ...(await encodeWhole(fleet, whole, options)), fallback: error.message };
  }
}

/** Undefined for a preset whose input is too short for chunks by default. @throws NotChunkable */
async function inChunks(
  fleet: Fleet,
  request: EncodeRequest,
  names: SessionNames,
  chunkSec: number,
  options: EncodeOptions,
): Promise<EncodeResult | undefined> {
  const { cwd = '.', signal, onProgress, tools = localTools({ cwd }) } = options;
  const { input } = 'argv' in request ? readCommand(request.argv) : request;
  const named = [...names.outputs.values()].at(-1) ?? '';
  const output = options.placeOutput?.(named) ?? named;
  const hidden = `.reelhost-${createHash('sha256').update(named).digest('hex').slice(0, 16)}`;
  const workDir = resolve(cwd, options.workDir ?? dirname(output), `${hidden}-chunks`);
  const joined = join(dirname(output), `${hidden}${extname(named)}`);
  let mayResume = false;
  try {
    await makeFolder(workDir);
    const recipe: Recipe | undefined =
      'argv' in request
        ? { argv: request.argv, checkLog: (log) => expectUndamaged(damageIn(log)) }
        : await presetRecipe(request, { tools, workDir, signal, onlyIfLong: options.chunkSec === undefined });
    if (recipe === undefined) return undefined;
    const group = await takeOver(workDir, options.group);
    const { plan, log, notices } = await encodeInChunks({
      ...{ ...recipe, chunkSec, cwd, workDir, signal, onProgress },
      output: joined,
      alsoReads: [...names.inputs.values()].slice(1),
      ffprobe: (argv, onStdout) => tools.ffprobe(argv, onStdout, signal),
      step: (_kind, argv, stop) => tools.ffmpeg(argv, stop),
      runner: (planned, stamp) =>
        new FleetChunkRunner(fleet, planned, {
          ...options,
          input,
          workDir,
          tools,
          group,
          stamp,
          checkLog: recipe.checkLog,
        }),
    });
    const found = (await recipe.verify?.(joined, log)) ?? [];
    await rename(joined, output);
    await flushFolder(dirname(output));
    mayResume = options.workDir !== undefined && options.keepChunks === true;
    return { outputs: [output], notices: [...notices, ...found], log: '', chunks: plan.chunks.length };
  } catch (error) {
    const isFinal = [NotChunkable, ToolMissing, MediaError].some((kind) => error instanceof kind);
    mayResume = options.workDir !== undefined && (signal?.aborted === true || !isFinal);
    throw error;
  } finally {
    await rm(joined, { force: true });
    if (!mayResume) await rm(workDir, { recursive: true, force: true });
  }
}

/** Removes the unfinished files of a killed run. @returns the group of its jobs, or a new one */
async function takeOver(workDir: string, group: string = randomUUID()): Promise<string> {
  for (const name of await readdir(workDir)) if (/^part-|\.partial$/.test(name)) await rm(join(workDir, name));
  const file = join(workDir, 'group');
  const earlier = await readFile(file, 'utf8').catch(() => '');
  if (earlier === '') await writeFile(file, group, { flush: true });
  return earlier || group;
}

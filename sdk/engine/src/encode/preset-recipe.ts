/** Plans a preset on this host, for an encode in chunks. If a step suggests damage, one piece decides. */
import { basename, join } from 'node:path';
import { NotChunkable, PRESET_CHUNKS_FROM_SEC } from '@reelhost/chunked';
import { expectSuccess, expectUndamaged, type PipelineOrder } from '@reelhost/chunked/pipeline';
import {
  type Ffprobe,
  inputFault,
  MediaError,
  type Notice,
  numberOf,
  planPreset,
  probeCopiedAudio,
  probeMedia,
  probeOutput,
  verifyOutput,
} from '@reelhost/media';
import type { LocalTools } from './local-tools.js';
import type { PresetRequest } from './request.js';

export interface Recipe extends Pick<PipelineOrder, 'argv' | 'isPreset' | 'checkLog'> {
  /** @throws NotChunkable */
  verify?(output: string, log: string): Promise<Notice[]>;
}

interface Setting {
  readonly tools: LocalTools;
  readonly workDir: string;
  readonly signal: AbortSignal | undefined;
  readonly onlyIfLong: boolean;
}

/** @throws MediaError, NotChunkable */
export async function presetRecipe(
  request: PresetRequest,
  { tools, workDir, signal, onlyIfLong }: Setting,
): Promise<Recipe | undefined> {
  const { input, preset } = request;
  const ffprobe: Ffprobe = async (argv) => {
    const pieces: string[] = [];
    return { ...(await tools.ffprobe(argv, (text) => pieces.push(text), signal)), stdout: pieces.join('') };
  };
  const media = await probeMedia(input, ffprobe, basename(input));
  if (onlyIfLong && !(numberOf(media.format.duration) > PRESET_CHUNKS_FROM_SEC)) return undefined;
  const ffmpeg = async (argv: string[]): Promise<string> => (await tools.ffmpeg(argv, signal)).stderrTail;
  const probe = await probeCopiedAudio(input, media, preset, { ffprobe, ffmpeg });
  // Routing finds runners with the encoders and filters, and each chunk gets the options of its runner's version.
  const capabilities = { version: '', encoders: [], filters: [] };
  const plan = planPreset({ ...request, probe, capabilities, temporaryPrefix: join(workDir, 'cover-') });
  for (const { argv } of plan.before)
    expectSuccess('extracting the cover', await tools.ffmpeg(['-y', ...argv], signal));
  return {
    argv: plan.argv,
    isPreset: true,
    checkLog: (log) => expectUndamaged(inputFault(plan, log)?.message),
    verify: async (output, log) => {
      try {
        return [...plan.notices, ...verifyOutput(plan, await probeOutput(output, ffprobe), log)];
      } catch (error) {
        throw error instanceof MediaError ? new NotChunkable(error.message) : error;
      }
    },
  };
}

/** What a user's command or a preset runs, and how its logs and its joined output are judged. */
import { join } from 'node:path';
import {
  damageIn,
  type Ffprobe,
  inputFault,
  MediaError,
  type Notice,
  type PlanRequest,
  planPreset,
  probeOutput,
  verifyOutput,
} from '@reelhost/media';
import { NotChunkable } from '../not-chunkable.js';
import { expectUndamaged } from './index.js';

export interface Recipe {
  readonly isPreset: boolean;
  /** The commands of one pass. `covers` run first, and write into `folder`. */
  commandsIn(folder: string): { readonly covers: readonly string[][]; readonly argv: readonly string[] };
  /** @throws NotChunkable */
  checkLog(log: string): void;
  /** @throws NotChunkable */
  verify(output: string, log: string): Promise<Notice[]>;
}

export function commandRecipe(argv: readonly string[]): Recipe {
  return {
    isPreset: false,
    commandsIn: () => ({ covers: [], argv }),
    checkLog: (log) => expectUndamaged(damageIn(log)),
    verify: async () => [],
  };
}

/** @throws MediaError */
export function presetRecipe(request: PlanRequest, ffprobe: Ffprobe): Recipe {
  const planIn = (folder: string): ReturnType<typeof planPreset> =>
    planPreset({ ...request, temporaryPrefix: join(folder, 'cover-') });
  const plan = planIn('.');
  return {
    isPreset: true,
    commandsIn(folder) {
      const { before, argv } = planIn(folder);
      return { covers: before.map((cover) => ['-y', ...cover.argv]), argv };
    },
    checkLog: (log) => expectUndamaged(inputFault(plan, log)?.message),
    async verify(output, log) {
      try {
        return [...plan.notices, ...verifyOutput(plan, await probeOutput(output, ffprobe), log)];
      } catch (error) {
        // Chunks or the input may be at fault. The unchunked encode tells which.
        throw error instanceof MediaError ? new NotChunkable(error.message) : error;
      }
    },
  };
}

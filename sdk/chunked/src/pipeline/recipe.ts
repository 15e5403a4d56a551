/** Describes what a user's command or a preset runs, and how its logs and its joined output are validated. */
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
  /** Returns the commands of an unchunked encode. `covers` run first, and extract cover art into `folder`. */
  commandsIn(folder: string): { readonly covers: readonly string[][]; readonly argv: readonly string[] };
  /** Checks a step's log for signs of a damaged input. @throws NotChunkable */
  checkLog(log: string): void;
  /** Verifies the joined output, and returns notices for the user. @throws NotChunkable */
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

/** Builds the recipe of a preset. @throws MediaError if the preset rejects the input */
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
        // Either the chunks or the input may be at fault. Fall back to an unchunked encode, which shows which it is.
        throw error instanceof MediaError ? new NotChunkable(error.message) : error;
      }
    },
  };
}

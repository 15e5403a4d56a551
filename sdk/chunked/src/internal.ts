/** Exports the code that only reelhost's own packages share. It may change in any release. */
export {
  type ChunkSource,
  chunkSecFor,
  type EncodeOrder,
  type EncodeRunner,
  encodeOn,
  type Fallback,
  type Joined,
} from './pipeline/encode.js';
export type { Recipe } from './pipeline/recipe.js';
export { isSameFile } from './pipeline/same-file.js';
export { stampOf } from './pipeline/stamp.js';
export type { Programs, StepKind } from './pipeline/step-kinds.js';
export { verifyPlannedEnd } from './verify.js';

import * as current from '@reelhost/daemon/private-folder';
import { Refusal } from '@reelhost/daemon/refusal';

/** @deprecated Use `@reelhost/daemon/private-folder`. */
export const makePrivateFolder: (path: string) => void = current.makePrivateFolder;

/** @deprecated Use `Refusal` of `@reelhost/daemon/refusal`. */
export class StateFolderError extends Refusal {
  override readonly name = 'StateFolderError';
  declare readonly code: 'invalid_state_dir' | 'shared_state_dir' | 'foreign_state_dir';
}

/** @deprecated Use `@reelhost/daemon/private-folder`. */
export function takeStateFolder(path: string): string {
  try {
    return current.takeStateFolder(path);
  } catch (cause) {
    throw cause instanceof Refusal ? new StateFolderError(cause.code, cause.message, { cause }) : cause;
  }
}

/** Describes the files of `config.d` that a host has left out. */
import type { FaultyFile } from '../../config/config-source.js';
import type { Trouble } from './trouble.js';

export function faultyFileWarning({ reason }: FaultyFile): Trouble & { readonly fix: string } {
  const fix = 'its tasks and executors stay down; correct or remove it, then run: reelhost reload';
  return { code: 'config_file_faulty', message: reason, fix };
}

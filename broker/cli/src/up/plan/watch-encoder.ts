/** Decides whether a host gets an ffmpeg executor that no table names, because a `[[watch]]` encodes. */
import { ONLY_LOCAL_VARIABLE } from '@reelhost/daemon/encodes/local-run-task';
import type { UpConfig } from '../../config/config.js';
import { Executor, type ExecutorConfig } from '../../config/work-tables.js';

/** Returns that executor's block. It serves no gateway, because only the owner's table may offer ffmpeg to others. */
export function watchEncoderOf({ watch, executor }: UpConfig): ExecutorConfig | undefined {
  const isNeeded = watch.some(({ task }) => task === undefined) && !executor.some(({ name }) => name === 'ffmpeg');
  return isNeeded ? { ...Executor.parse({ name: 'ffmpeg' }), env: { [ONLY_LOCAL_VARIABLE]: '1' } } : undefined;
}

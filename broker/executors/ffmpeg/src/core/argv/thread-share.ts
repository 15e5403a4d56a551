/**
 * Adds thread options that keep a large ffmpeg command below the thread limit of its op. By default ffmpeg starts a
 * thread for each CPU in every scaler and video decoder, so an edit of 100 scaled clips starts 3,000 threads on 32
 * CPUs. A command with few inputs and scalers is left unchanged.
 */
import type { CommandModel, ModelOption } from './model.js';

/** The CPUs of the host, and the thread limit of an op. */
export type ThreadLimit = { cpus: number; threads: number };

/** Filters that scale, or before which ffmpeg often inserts a scaler to convert the pixel format. */
export const SCALERS: ReadonlySet<string> = new Set(['scale', 'format', 'overlay', 'alphamerge', 'blend', 'xfade']);

/** This many of the first inputs count as the main videos, and keep their default threads. */
const MAIN_INPUTS = 8;
const MAX_DECODER_THREADS = 16;

/**
 * Adds options that share half of the op's thread limit among the scalers, and a quarter among the decoders. The argv's
 * own thread options come later, so they take precedence.
 */
export function withThreadShares(model: CommandModel, limit: ThreadLimit): CommandModel {
  const cpuCount = model.global.findLast(({ name }) => name === 'cpucount')?.words[1];
  const automatic = (Number(cpuCount) || limit.cpus) + 1;
  const capped = (name: string, threads: number, users: number, usual: number): ModelOption[] => {
    const share = Math.max(1, Math.floor(threads / users));
    return share < usual ? [{ name, words: [`-${name}`, String(share)] }] : [];
  };
  const inputs = model.files.filter(({ role }) => role === 'input').length;
  const decoder = capped('threads', limit.threads / 4, inputs, Math.min(automatic, MAX_DECODER_THREADS));
  return {
    ...model,
    global: [...capped('filter_complex_threads', limit.threads / 2, model.scalers, automatic), ...model.global],
    files: model.files.map((file, at) =>
      file.role === 'input' && at >= MAIN_INPUTS ? { ...file, options: [...decoder, ...file.options] } : file,
    ),
  };
}

/**
 * Tells truncated inputs from disk errors by reading the file, because three demuxers of ffmpeg 5.1 report EIO for a
 * file that is merely truncated. A truncated WavPack file gives EIO too, and is not recognised. Neither is a truncated
 * file under another extension, in a concat list or in a filter. Those jobs need `--allow-damaged`.
 */
import { spawn } from 'node:child_process';
import { extname } from 'node:path';
import { systemPath } from '@reelhost/daemon/platform/system-folders';
import { abortReason } from '@reelhost/session-ops/ops/op';
import type { ShownFile } from '../sandbox/sandbox.js';
import type { FileError } from './file-errors.js';

interface FileEnd {
  readonly size: number;
  /** The file's last six bytes, which is one byte fewer than the header of an AAC frame (ADTS) has. */
  readonly tail: Buffer;
}

const GSM_FRAME_BYTES = 33;
const ADTS_HEADER_BYTES = 7;

/**
 * For each format, a test of whether the file is truncated in a way that makes ffmpeg report EIO. The formats are
 * identified by extension, because with `-v error` the log does not name the demuxer.
 */
const EXPLAINS_EIO: Readonly<Record<string, (end: FileEnd) => boolean>> = {
  '.gsm': ({ size }) => size % GSM_FRAME_BYTES !== 0,
  // An AAC file gives EIO only if it ends within a frame header, which begins with twelve set bits.
  '.aac': ({ tail }) => tail.some((byte, at) => byte === 0xff && (tail[at + 1] ?? 0xff) >= 0xf0),
  // Accept any end of a Musepack file as a truncation, because its frames have neither a marker nor a fixed size.
  '.mpc': () => true,
};

/** Returns the first of these read errors that a truncated file does not explain. */
export async function firstDiskError(
  errors: readonly FileError[],
  shown: readonly ShownFile[],
  signal: AbortSignal,
): Promise<FileError | undefined> {
  for (const error of errors) {
    const explains = EXPLAINS_EIO[extname(error.name).toLowerCase()];
    const file = shown.find(({ name }) => name === error.name);
    if (error.code !== 'EIO' || explains === undefined || file === undefined) return error;
    const end = await readThrough(file.path, signal);
    if (signal.aborted) throw abortReason(signal);
    if (end === undefined || !explains(end)) return error;
  }
  return undefined;
}

/**
 * Reads a whole file, and returns its size and last bytes, or undefined if any part is unreadable. A child process
 * reads it, because if a network share hung while this process had the file open, all jobs would freeze.
 */
function readThrough(path: string, signal: AbortSignal): Promise<FileEnd | undefined> {
  return new Promise((resolve) => {
    const env = { PATH: systemPath() };
    const cat = spawn('cat', [path], { cwd: '/', env, signal, stdio: ['ignore', 'pipe', 'ignore'] });
    let end: FileEnd = { size: 0, tail: Buffer.alloc(0) };
    cat.on('error', () => resolve(undefined)).on('close', (code) => resolve(code === 0 ? end : undefined));
    cat.stdout.on('data', (chunk: Buffer) => {
      end = { size: end.size + chunk.length, tail: Buffer.concat([end.tail, chunk]).subarray(1 - ADTS_HEADER_BYTES) };
    });
  });
}

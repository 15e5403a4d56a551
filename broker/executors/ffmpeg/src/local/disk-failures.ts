/**
 * Fails a local job whose disk has failed, whether ffmpeg or the executor met the error. A short output is never taken
 * as a sign of such a failure, because a command may shorten its output on purpose. A gateway's ops and `--unchecked`
 * commands skip the checks of ffmpeg's log, because their callers interpret the exit code themselves.
 */
import { dirname } from 'node:path';
import type { LocalRunOrder } from '@reelhost/daemon/encodes/local-run';
import { diskErrorCode } from '@reelhost/daemon/fs/disk-errors';
import { probeWrite, WRITE_PROBE_BYTES } from '@reelhost/daemon/fs/write-probe';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { type JsonObject, TaskError } from '@reelhost/sdk';
import { TailBuffer } from '@reelhost/session-ops/core/output-tail';
import { isDiskFull, isLackOfSpace } from '../core/disk-full.js';
import { execute } from '../ops/media-ops.js';
import { firstDiskError } from './cut-inputs.js';
import { type CommandFile, DISK_ERROR_TEXTS, type FileError, FileErrors } from './file-errors.js';
import { failure } from './refusals.js';
import { inputsOnSshfs, whileOpen } from './sshfs-inputs.js';

export interface FileCheck {
  readonly files: readonly CommandFile[];
  /** Translates a file's name, or the names in a log, into those that the user knows. */
  nameOf(text: string): string;
  readonly allowDamaged?: boolean | undefined;
  /** Receives the read error that `allowDamaged` has excused. */
  onExcused?(message: string): void;
}

/** How much of the log an error carries. An error may have 16 KiB of details. */
const LOG_BYTES = 4_000;
const ADVICE = 'check the disk or share, and try again';
/**
 * The TaskError codes whose `cause` is the error of a file system call. The `cause` of any other TaskError may come
 * from a socket, whose system error codes would be mistaken for those of a disk.
 */
const WRAPPING: readonly string[] = ['output_folder', 'ffmpeg_unavailable', 'ffprobe_unavailable'];
const PLAYLIST = /\.(?:m3u8|mpd)$/i;

/**
 * Returns a wrapper of `execute` that watches ffmpeg's log for file errors. The wrapper throws the TaskError
 * disk_unavailable or disk_full for a disk problem, and ffmpeg_failed if an output could not be finished.
 */
export function executeChecked(check: FileCheck): typeof execute {
  return async (tool, argv, timeoutSec, run, sinks, shown) => {
    const errors = new FileErrors(check.files, argv);
    const tail = new TailBuffer(LOG_BYTES);
    const onStderr = (chunk: Buffer): void => {
      errors.feed(chunk);
      tail.feed(chunk);
      sinks.onStderr?.(chunk);
    };
    const { end, lost } = await whileOpen(inputsOnSshfs(shown?.files ?? [], check.files), run.signal, () =>
      execute(tool, argv, timeoutSec, run, { ...sinks, onStderr }, shown),
    ).catch((error: unknown) => {
      throw errors.mount === undefined ? error : unavailable(`${errors.mount}; ${ADVICE}`);
    });
    const read = (await firstDiskError(errors.reads, shown?.files ?? [], run.signal)) ?? lost;
    const write = errors.write ?? (end.exitCode === 0 ? errors.segment : undefined);
    const stderrTail = check.nameOf(Buffer.from(tail.bytes()).toString());
    if (write !== undefined) throw writeFailure(write, check, end.exitCode, stderrTail);
    const isSalvageable = end.exitCode === 0;
    const isCut = errors.isCut && lost === undefined;
    if (read === undefined || (!isSalvageable && read.code === 'EIO' && isCut)) return end;
    const message = `cannot read ${describe(read, check)}`;
    if (isSalvageable && check.allowDamaged === true) {
      check.onExcused?.(message);
      return end;
    }
    const rescue = isSalvageable ? '; --allow-damaged encodes what is readable' : '';
    throw unavailable(`${message}; ${ADVICE}${rescue}`, { stderrTail, isSalvageable });
  };
}

function writeFailure(error: FileError, check: FileCheck, exitCode: number, stderrTail: string): TaskError {
  const message = `cannot write ${describe(error, check)}`;
  if (error.code !== undefined) return unavailable(`${message}; ${ADVICE}`, { stderrTail });
  // Look for a full disk in the exit code and the log's tail too, because after a failed write the segment muxer gives
  // a different reason when it cannot finish the file.
  if (isLackOfSpace(error.reason) || isDiskFull(exitCode, stderrTail))
    return new TaskError('disk_full', `no space is left on the disk of ${check.nameOf(error.name)}`);
  // If ffmpeg failed, put its reason first, because an earlier error may have caused the failed write.
  const earlier = exitCode === 0 ? '' : `${failure(exitCode, stderrTail).message}; `;
  // Report a non-zero exit code, because `reelhost run` exits with it, and a chunked encode reads it.
  return new TaskError('ffmpeg_failed', earlier + message, { details: { exitCode: exitCode || 1, stderrTail } });
}

function describe({ name, reason, code }: FileError, check: FileCheck): string {
  return `${check.nameOf(name)}: ${reason}${code === undefined ? '' : ` (${code})`}`;
}

/**
 * Tests the disk after a playlist was written, because the HLS and DASH muxers lose segments on a full disk without
 * logging it.
 * @param made the files in the work folder
 * @throws TaskError disk_full, disk_unavailable
 */
export async function checkPlaylistDisk(
  workFolder: string,
  made: readonly string[],
  files: readonly CommandFile[],
): Promise<void> {
  // Detect a playlist by both extension and muxer, because with `-f` it can have any name, and the muxers of the tee
  // muxer's targets are not recorded.
  const hasPlaylist =
    made.some((name) => PLAYLIST.test(name)) || files.some(({ kind }) => kind === 'hls' || kind === 'dash');
  const code = hasPlaylist ? await probeWrite(workFolder) : undefined;
  if (code === undefined) return;
  const folder = dirname(workFolder);
  const risk = `(${code}), so segments may be incomplete`;
  const unwritable = `cannot write in ${folder} ${risk}; ${ADVICE}`;
  if (code === 'EIO') throw unavailable(unwritable);
  const full = `no space is left on the disk of ${folder} ${risk}; make room for the whole output and ${WRITE_PROBE_BYTES >> 20} MiB more`;
  throw new TaskError('disk_full', code === 'EROFS' ? unwritable : full);
}

/** Rethrows the error of a write beside `target`, as disk_full if that disk is full or over its quota. */
export function throwWriteError(cause: NodeJS.ErrnoException, target: string): never {
  if (fullDiskCode(cause) === undefined) throw cause;
  throw new TaskError('disk_full', `no space is left on the disk of ${dirname(target)}`, { cause });
}

/** Whether the user has given `--allow-damaged`. */
export function allowsDamage(order: LocalRunOrder): boolean {
  return (order.preset ?? order).allowDamaged === true;
}

/**
 * Whether a part has failed at a read error that `--allow-damaged` excuses. The job then encodes in one piece, so that
 * all tracks end together.
 */
export function isExcusedStep(order: LocalRunOrder, details: unknown): boolean {
  return allowsDamage(order) && (details as JsonObject | undefined)?.['isSalvageable'] === true;
}

/**
 * Turns a disk error from one of the executor's own file system calls into disk_unavailable. Returns any other error as
 * it is.
 */
export function asDiskFailure(error: unknown, { argv }: LocalRunOrder): unknown {
  const cause = error instanceof TaskError && WRAPPING.includes(error.code) ? error.cause : error;
  const code = diskErrorCode(cause);
  if (code === undefined) return error;
  // Name the command's inputs and output if the error has no path, as after a call on a file descriptor.
  const named = argv.filter((_, at) => argv[at - 1] === '-i' || at === argv.length - 1);
  const { path = named.join(' or ') } = cause as NodeJS.ErrnoException;
  return unavailable(`cannot access ${path}: ${DISK_ERROR_TEXTS[code][0]} (${code}); ${ADVICE}`, {}, cause);
}

function unavailable(message: string, details: JsonObject = {}, cause?: unknown): TaskError {
  return new TaskError('disk_unavailable', message, { retryable: true, details, cause });
}

/**
 * Runs one op of a session: takes `{op, args, session}` as a job's args, finds the op in the executor's table, and runs
 * it in the session's directory. What an op throws becomes the op error of the remote protocol: a TaskError's code must
 * be one of that protocol's error codes.
 */

import { basename } from 'node:path';
import { listPins, releaseUnusedPins } from '@reelhost/daemon/cache/pins';
import { flushTree, watchChanges } from '@reelhost/daemon/fs/program-output';
import type { Grant } from '@reelhost/daemon/gpus/cuda-variables';
import { fullDiskCode } from '@reelhost/protocol/internal';
import { type JsonValue, readSessionOrder, TaskError } from '@reelhost/sdk';
import { close, read, stat } from './ops/file-ops.js';
import { abortReason, type OpRun, type OpTable, type Services } from './ops/op.js';
import { publish, stage } from './ops/transfer-ops.js';
import { holdAware } from './process/work-hold.js';
import { MAX_DEPTH } from './session/disk-usage.js';
import { type FolderFiles, folderFiles, takeOverFolder } from './session/folder-files.js';
import { checkSessionDir } from './session/session-path.js';
import { unpin } from './session/unpin.js';

/** The ops that every session executor serves. */
export const SESSION_OPS = { stage, read, publish, stat, close } as const satisfies OpTable;
/** The common ops that may run again after an interruption. */
export const IDEMPOTENT_SESSION_OPS = ['stat', 'read'] as const;

/** These ops create no file, so they need no flush. */
const READING_OPS: ReadonlySet<string> = new Set(['read', 'stat', 'list', 'publish', 'ffprobe', 'close']);

/**
 * The ops whose `output_too_large` error is about the size of a file. For other ops it is about a folder listing that
 * is too long.
 */
const OUTPUT_OPS: ReadonlySet<string> = new Set(['ffmpeg', 'render', 'publish']);

/** The bytes to keep free for the host if the broker names no reserve. */
const HOST_RESERVE_BYTES = 256 * 1024 ** 2;

/** What the handler needs from the SDK's context. */
export interface OpContext extends Grant {
  signal: AbortSignal;
  readonly timeoutMs: number;
  readonly mayPin?: boolean | undefined;
  progress(report: { stage: string; percent?: number; detail?: string }): void;
  /** The settings that the broker sent in its handshake with this executor. */
  readonly terms?: { readonly sessionsDir: string | undefined; readonly hostReserveBytes: number };
}

/**
 * Runs the op that the job's `args` name. `own` holds the ops that the executor adds to {@link SESSION_OPS}. `warn`
 * receives an op's warnings, with the id of the gateway's job if the op's request names one.
 * @throws TaskError; anything else an op throws is a bug and becomes `internal_error` without its message
 */
export async function runSessionOp<S extends Services>(
  own: OpTable<S>,
  args: unknown,
  context: OpContext,
  services: S,
  warn?: (text: string, jobId: string | undefined) => void,
): Promise<Record<string, unknown>> {
  const job = readSessionOrder(args as JsonValue);
  if (typeof job === 'string') throw new TaskError('invalid_args', job);
  const ops: OpTable<S> = { ...SESSION_OPS, ...own };
  const op = Object.hasOwn(ops, job.op) ? ops[job.op] : undefined;
  if (op === undefined)
    throw new TaskError('unsupported_op', `this session does not support the op "${job.op.slice(0, 64)}"`);
  const { sessionsDir, hostReserveBytes = 0 } = context.terms ?? {};
  await checkSessionDir(job.session.dir, sessionsDir);
  const reserve = sessionsDir === undefined ? HOST_RESERVE_BYTES : hostReserveBytes;
  // Take the session's id from its folder's name, so that a request cannot reach another session's files by naming its
  // id.
  const { dir } = job.session;
  const session = { id: basename(dir), dir, spec: job.session.spec };
  // The session's files, if the op is a `stage` into the folder on the host. Such an op changes only its target file,
  // so the flush and the release of pins below need not scan the whole folder.
  let staged: FolderFiles | undefined;
  try {
    // Remove abandoned downloads first. Skip that for `close`, which removes everything anyway, and must work even if
    // the folder cannot be searched.
    if (job.op !== 'close') await takeOverFolder(dir, services.sessionMaxFiles);
    const isChanged = watchChanges();
    const cache = context.terms && services.sourceCache?.(context.terms);
    const canPin = (): boolean => context.mayPin === true && services.canPin?.() === true;
    const onHost = folderFiles(dir, { ...services, canPin, hostReserveBytes: reserve });
    const files = (await services.openFiles?.(session, job.op, context.signal)) ?? onHost;
    if (op === stage && files === onHost) staged = onHost;
    const run: OpRun<S> = {
      cache,
      files,
      sessionDir: dir,
      maxOutputBytes: job.session.maxOutputBytes ?? Number.POSITIVE_INFINITY,
      hostReserveBytes: reserve,
      signal: context.signal,
      timeLimitMs: context.timeoutMs,
      jobId: job.jobId,
      grant: context,
      progress: holdAware((report) => context.progress(report)),
      warn: (text) => warn?.(text, job.jobId),
      services,
    };
    // Replace pins by copies before an op whose programs could write to them. Another executor, or this one with
    // another sandbox, may have pinned sources in this session.
    if (Object.hasOwn(own, job.op) && !services.canPin?.())
      await unpin(run, [...(await listPins(dir, services.sessionMaxFiles)).keys()]);
    const result = await op(job.args, run);
    // Flush the op's files, because a session outlives a reboot, and the session's next op relies on them.
    if (staged !== undefined) await staged.flushTargets();
    else if (!READING_OPS.has(job.op))
      await flushTree(dir, { entries: services.sessionMaxFiles, depth: MAX_DEPTH }, isChanged);
    return result;
  } catch (error) {
    if (error instanceof TaskError && error.code === 'output_too_large' && OUTPUT_OPS.has(job.op)) {
      const limits = `the job's maxOutputBytes (${job.session.maxOutputBytes ?? 'none'}), the executor's --max-output-bytes (${services.maxOutputBytes}) and --session-quota-bytes (${services.sessionQuotaBytes}), and the gateway's --files-gib`;
      throw new TaskError(error.code, `${error.message}; raise each limit that is too low: ${limits}`, {
        cause: error,
      });
    }
    if (error instanceof TaskError) throw error;
    const { code } = error as NodeJS.ErrnoException;
    // Report a missing file as the op's abort, because the broker removes a closed session's folder after the grace
    // period, even if an op still runs.
    if (code === 'ENOENT' && context.signal.aborted) throw abortReason(context.signal);
    const full = fullDiskCode(error);
    if (full !== undefined)
      throw new TaskError('disk_full', `no space left on the disk (${full})`, { retryable: true, cause: error });
    throw new TaskError('internal_error', `the op failed unexpectedly (${code ?? (error as Error).name})`, {
      retryable: true,
      cause: error,
    });
  } finally {
    // Release unused pins, and ignore errors, because any remaining pin is removed with the session.
    if (staged?.mayHaveUnusedPins() ?? !READING_OPS.has(job.op))
      await releaseUnusedPins(dir, services.sessionMaxFiles).catch(() => undefined);
  }
}

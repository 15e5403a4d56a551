/**
 * Implements `stage`, which downloads an object into the session, and `publish`, which uploads a file from it. Both
 * stream, hash in the same pass and report progress. `stage` takes the bytes from the source cache if the store
 * confirms that the object is unchanged.
 */
import { TaskError } from '@reelhost/sdk';
import { z } from 'zod';
import { download } from '../transfer/download.js';
import { TransferError } from '../transfer/transfer-error.js';
import { type UploadRequest, upload } from '../transfer/upload.js';
import { abortReason, type Op, type OpRun, parseArgs } from './op.js';

/** Progress of a transfer is reported this often at most. */
const REPORT_MS = 500;

const bytes = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);
const stageArgs = z.object({
  url: z.string().min(1).max(16_384),
  path: z.string(),
  maxBytes: bytes.nullish(),
  sha256: z
    .string()
    .regex(/^[0-9a-fA-F]{64}$/, 'expected 64 hex digits')
    .nullish(),
});
const publishArgs = z.object({
  path: z.string(),
  putUrl: z.string().min(1).max(16_384),
  maxBytes: bytes.nullish(),
  contentType: z
    .string()
    .max(256)
    .regex(/^[\x20-\x7e]*$/, 'expected a media type')
    .nullish(),
});

/**
 * {url, path, maxBytes, sha256?} → {bytes, sha256}. @throws TaskError file_too_large, stage_failed, disk_full,
 * invalid_path.
 */
export const stage: Op = async (args, run) => {
  const { url, path, maxBytes, sha256 } = parseArgs(stageArgs, args);
  const target = await run.files.target(path);
  const room = await run.files.room();
  try {
    return {
      ...(await download(run.services.transport, {
        url,
        target,
        maxBytes: maxBytes ?? run.services.sessionQuotaBytes,
        roomBytes: room.quotaBytes + target.bytes,
        spareBytes: room.diskBytes,
        cache: run.cache,
        ...(sha256 == null ? {} : { sha256 }),
        signal: run.signal,
        onBytes: reporter('stage', run),
      })),
    };
  } catch (error) {
    throw opError(error, 'stage_failed', 'file_too_large', run);
  }
};

/**
 * {path, putUrl, maxBytes, contentType} → {bytes, sha256}. @throws TaskError output_too_large, publish_failed,
 * invalid_path.
 */
export const publish: Op = async (args, run) => {
  const { path, putUrl, maxBytes, contentType } = parseArgs(publishArgs, args);
  const source = await run.files.source(path);
  try {
    return {
      ...(await upload(run.services.transport, {
        url: putUrl,
        source,
        maxBytes: Math.min(maxBytes ?? Number.POSITIVE_INFINITY, run.maxOutputBytes, run.services.maxOutputBytes),
        ...(contentType == null || contentType === '' ? {} : { contentType }),
        signal: run.signal,
        ...uploadReporter(run),
        onStoreFull: () => run.progress({ stage: 'publish', detail: 'waiting for room in the store' }),
      })),
    };
  } catch (error) {
    throw opError(error, 'publish_failed', 'output_too_large', run);
  }
};

function opError(error: unknown, failed: string, tooLarge: string, run: OpRun): TaskError {
  if (run.signal.aborted) return abortReason(run.signal);
  if (!(error instanceof TransferError))
    return new TaskError(failed, 'the transfer failed unexpectedly', { cause: error });
  const details = error.detail === undefined ? {} : { details: { reason: error.detail } };
  if (error.cause instanceof TaskError) return error.cause;
  switch (error.code) {
    case 'too_large':
      return new TaskError(tooLarge, error.message, { cause: error });
    case 'disk_full':
      return new TaskError('disk_full', error.message, { retryable: true, cause: error });
    case 'aborted':
      return abortReason(run.signal);
    case 'failed': {
      // A refused address is retryable, because the allowed addresses are this host's own setting, and another host may
      // allow it.
      const retryable = error.retryable || error.detail === 'address_not_allowed';
      return new TaskError(failed, error.message, { retryable, cause: error, ...details });
    }
  }
}

/** Reports an upload's progress. The percentage and the rate start over with each try. */
function uploadReporter(run: OpRun): Required<Pick<UploadRequest, 'onBytes' | 'onRestart'>> {
  let isRestartNews = true;
  const progress: OpRun['progress'] = (report) => {
    isRestartNews = true;
    run.progress(report);
  };
  let report = reporter('publish', { progress });
  return {
    onBytes: (done, total) => report(done, total),
    onRestart(why) {
      // Warn only once until there is new progress, because during an outage many tries fail in a row.
      if (isRestartNews) run.warn?.(`the upload begins again: ${why}`);
      isRestartNews = false;
      report = reporter('publish', { progress });
      run.progress({ stage: 'publish', percent: 0, detail: 'the upload begins again' });
    },
  };
}

function reporter(stageName: string, run: Pick<OpRun, 'progress'>): (done: number, total: number | undefined) => void {
  const startedAt = performance.now();
  let last = startedAt;
  let highest = 0;
  return (done, total) => {
    const now = performance.now();
    if (now - last < REPORT_MS) return;
    last = now;
    const rate = done / 1e6 / ((now - startedAt) / 1000);
    if (total) highest = Math.max(highest, Math.min(99, Math.floor((done / total) * 100)));
    const detail = `${(done / 1e6).toFixed(1)} MB, ${rate.toFixed(1)} MB/s`;
    run.progress({ stage: stageName, ...(total ? { percent: highest } : {}), detail });
  };
}

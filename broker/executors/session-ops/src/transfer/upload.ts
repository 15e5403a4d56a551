/**
 * Sends one file of the session to a presigned PUT URL.
 *
 * Stores accept only a plain PUT with an exact Content-Length and the signed Content-Type, without chunks and without
 * Expect. Each try opens the file again and hashes it while sending. Before the last piece, the file is compared with
 * its state at the beginning. If it has changed, the request is broken off, so a changed file never becomes an object.
 */
import type { ClientRequest } from 'node:http';
import { StallWatch } from '@reelhost/daemon/net/network-limits';
import type { OutgoingFile, SourceFile } from '../session/session-files.js';
import { BLOCK_BYTES, type Block, giveBackBlocks, takeBlocks } from './blocks.js';
import { type ContentHash, createContentHash } from './content-hash.js';
import type { TransferResult } from './download.js';
import { answerTo, refusal, remark, systemClock, type TransferClock, withTries } from './exchange.js';
import { asTransferError, TransferError } from './transfer-error.js';
import { parseObjectUrl, type Transport } from './transport.js';

/** How long to wait, after sending the body has failed, for a response in which the store may say why. */
const EXPLAIN_MS = 1_000;

export interface UploadRequest {
  url: string;
  /** The file to send. Each try opens it again. */
  source: SourceFile;
  maxBytes: number;
  contentType?: string;
  signal: AbortSignal;
  onBytes?: (done: number, total: number) => void;
  onStoreFull?: () => void;
  /** Called when the upload begins again from its first byte, with the reason why the previous try ended. */
  onRestart?: (why: string) => void;
  clock?: TransferClock;
}

/**
 * Uploads a file, with retries.
 * @throws TransferError. A file larger than `maxBytes` fails with `too_large` before any byte is sent.
 */
export async function upload(transport: Transport, request: UploadRequest): Promise<TransferResult> {
  const url = parseObjectUrl(request.url);
  const clock = request.clock ?? systemClock;
  const stalls = new StallWatch();
  let lastFailure: string | undefined;
  const attempt = async (): Promise<TransferResult> => {
    if (lastFailure !== undefined) request.onRestart?.(lastFailure);
    lastFailure = undefined;
    let file: OutgoingFile | undefined;
    try {
      file = await request.source.open();
      return await send(transport, url, file, request, clock, stalls);
    } catch (error) {
      const failure = asTransferError(error, url);
      if (failure.detail === 'store_full') request.onStoreFull?.();
      else lastFailure = failure.message;
      throw failure;
    } finally {
      await file?.close().catch(() => undefined);
    }
  };
  return withTries(url, request.signal, clock, attempt, undefined, transport.isOutage);
}

async function send(
  transport: Transport,
  url: URL,
  file: OutgoingFile,
  request: UploadRequest,
  clock: TransferClock,
  stalls: StallWatch,
): Promise<TransferResult> {
  const size = file.bytes;
  if (size > request.maxBytes) {
    throw new TransferError('too_large', `the file has ${size} bytes, more than the allowed ${request.maxBytes}`);
  }
  const headers: Record<string, string | number> = { 'content-length': size };
  if (request.contentType !== undefined) headers['content-type'] = request.contentType;
  const sent = transport.request(url, { method: 'PUT', headers, signal: request.signal });
  const answered = answerTo(sent, request.signal);
  answered.catch(() => undefined);

  const hash = createContentHash(size);
  try {
    await writeBody(sent, answered, file, hash, stalls, (done) => request.onBytes?.(done, size));
  } catch (error) {
    hash.abandon();
    // A store may answer and close before it has read everything. Its answer then explains the broken connection.
    const early =
      error instanceof TransferError
        ? undefined
        : await Promise.race([answered.catch(() => undefined), pause(EXPLAIN_MS)]);
    const why = early?.statusCode !== undefined && early.statusCode >= 300 ? await refusal(url, early, clock) : error;
    sent.destroy();
    throw why;
  }
  const sha256 = await hash.digest();
  const response = await answered;
  if (response.statusCode === undefined || response.statusCode < 200 || response.statusCode >= 300) {
    throw await refusal(url, response, clock);
  }
  void remark(response);
  return { bytes: size, sha256 };
}

async function writeBody(
  sent: ClientRequest,
  answered: Promise<unknown>,
  file: OutgoingFile,
  hash: ContentHash,
  stalls: StallWatch,
  onBytes: (done: number) => void,
): Promise<void> {
  const size = file.bytes;
  let stopped: Error | undefined;
  let halt: (error: Error) => void = () => undefined;
  const halted = new Promise<never>((_resolve, reject) => {
    halt = (error) => {
      stopped ??= error;
      reject(error);
    };
  });
  halted.catch(() => undefined);
  let allSent = false;
  answered.then(() => {
    if (!allSent) halt(Object.assign(new Error('answered early'), { code: 'EARLY' }));
  }, halt);

  // A block is filled again when the socket and the hash have finished with it.
  const blocks = takeBlocks();
  let taken = Promise.resolve();
  for (let at = 0, turn = 0; at < size; turn += 1) {
    const block = blocks[turn % blocks.length] as Block;
    await Promise.race([block.free, halted]);
    const piece = block.memory.subarray(0, Math.min(BLOCK_BYTES, size - at));
    await readFully(file, piece, at);
    at += piece.length;
    onBytes(at);
    if (at === size) await assertUnchanged(file);
    if (stopped) throw stopped;
    allSent = at === size;
    taken = taken.then(() => writeBlock(sent, piece, stalls));
    block.free = Promise.all([taken, hash.update([piece])]);
    block.free.catch(halt);
  }
  if (size === 0) await assertUnchanged(file);
  allSent = true;
  // Also stop waiting at an error, because a request that has no socket never calls its write callback.
  await Promise.race([taken, halted]);
  sent.end();
  await Promise.race([Promise.all(blocks.map(({ free }) => free)), halted]);
  giveBackBlocks(blocks);
}

/** Resolves when the socket has taken the block, or the request has ended. */
async function writeBlock(sent: ClientRequest, block: Buffer, stalls: StallWatch): Promise<void> {
  for (const piece of stalls.pieces(block, (error) => sent.destroy(error))) {
    if (sent.destroyed) return;
    await new Promise<void>((resolve) => {
      sent.once('close', resolve).write(piece, () => {
        sent.off('close', resolve);
        resolve();
      });
    });
  }
}

async function readFully(file: OutgoingFile, piece: Buffer, from: number): Promise<void> {
  for (let have = 0; have < piece.length; ) {
    const { bytesRead } = await file.read(piece, have, piece.length - have, from + have);
    if (bytesRead === 0) throw changed('became shorter');
    have += bytesRead;
  }
}

async function assertUnchanged(file: OutgoingFile): Promise<void> {
  if (!(await file.isUnchanged())) throw changed('changed');
}

function changed(how: string): TransferError {
  return new TransferError('failed', `the file ${how} while it was sent; nothing was stored`, {
    retryable: true,
    detail: 'changed',
  });
}

function pause(ms: number): Promise<undefined> {
  return new Promise((resolve) => setTimeout(resolve, ms, undefined).unref());
}

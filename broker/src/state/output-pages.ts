/**
 * Reads a job's output in pages, for `read_output`. The cursor holds the reader's whole position. So the broker keeps
 * nothing between two pages, and a cursor outlasts its restart.
 */
import { gapText, removalText } from '@reelhost/daemon/output/gap-text';
import { nameOf, outputRemovedAt, pieceNamed, STREAMS } from '@reelhost/daemon/output/pieces';
import { type OutputPart, OutputReader, type ReaderPosition } from '@reelhost/daemon/output/reader';
import { encodeError, quote } from '@reelhost/protocol';
import type { Effect } from '../core/index.js';

export type OutputRead = Extract<Effect, { kind: 'readOutput' }>;

/** The most characters that the parts of one page have. */
const PAGE_CHARS = 1_048_576;
/** A page ends after this many parts, so that output whose streams alternate does not hold up other requests. */
const PAGE_PARTS = 1_000;
/** The most characters that a part has besides its data, together with a `run` part before it. */
const PART_CHARS = 512;
const CURSOR = /^([^/]+)\/(\d{1,15})\/([01])\/(\d{1,16})\/([01])\/(\d{1,8})$/;

/**
 * Returns the reply to `read_output`, whose parts have at most `spaceChars` characters. With too little space the page
 * is empty, and the client asks again.
 */
export function outputReply(outputDir: string, read: OutputRead, spaceChars: number): string {
  const { requestId, jobId, cursor } = read;
  const position = positionOf(cursor);
  if (position === undefined && cursor !== '')
    return encodeError(requestId, 'invalid_request', { message: 'cursor must be next_cursor of the page before' });
  try {
    const chars = Math.min(spaceChars, PAGE_CHARS);
    const { parts, next } =
      chars < 4 * PART_CHARS ? { parts: [], next: cursor } : page(outputDir, read, position, chars);
    const fields = `"job_id":"${jobId}","parts":[${parts.join(',')}],"next_cursor":${JSON.stringify(next)}`;
    return `{"version":1,"type":"output_read","request_id":${quote(requestId)},${fields}}`;
  } catch (error) {
    const message = `cannot read the output of job ${jobId}: ${(error as Error).message}`;
    return encodeError(requestId, 'output_rejected', { message, reason: 'unreadable' });
  }
}

function page(
  outputDir: string,
  read: OutputRead,
  position: ReaderPosition | undefined,
  chars: number,
): { parts: string[]; next: string | null } {
  // The page ends once it is half full, and no part is larger than the other half.
  const blockBytes = Math.floor(((chars / 2 - PART_CHARS) * 3) / 4);
  const reader = new OutputReader(outputDir, read.jobId);
  const parts: string[] = [];
  let length = 0;
  try {
    if (position !== undefined) reader.resume(position);
    for (const part of reader.read(blockBytes)) {
      const text = partText(part, read.isStep);
      parts.push(text);
      length += text.length + 1;
      if (part.kind !== 'run' && (length >= chars / 2 || parts.length >= PAGE_PARTS))
        return { parts, next: cursorOf(reader.position) };
    }
    if (!read.isOver) return { parts, next: cursorOf(reader.position) };
    if (outputRemovedAt(outputDir, read.jobId) !== undefined)
      parts.push(JSON.stringify({ kind: 'gap', reason: 'removed', message: removalText('the job') }));
    else if (read.wasNotKept && parts.length === 0) parts.push(partText({ kind: 'gap', reason: 'failed' }, false));
    return { parts, next: null };
  } finally {
    reader.close();
  }
}

function partText(part: OutputPart, isStep: boolean): string {
  if (part.kind === 'bytes')
    return `{"kind":"bytes","stream":"${part.stream}","data":"${part.bytes.toString('base64')}"}`;
  return JSON.stringify(part.kind === 'gap' ? { ...part, message: gapText(part, isStep) } : part);
}

/** The cursor is empty until the reader has found some output. */
function cursorOf(position: ReaderPosition | undefined): string {
  if (position === undefined) return '';
  const { piece, offset, isInGap, record } = position;
  return [nameOf(piece), offset, Number(isInGap), record.position, STREAMS.indexOf(record.stream), record.left].join(
    '/',
  );
}

function positionOf(cursor: string): ReaderPosition | undefined {
  const [, name = '', offset, isInGap, position, stream, left] = CURSOR.exec(cursor) ?? [];
  const piece = pieceNamed(name);
  const record = { position: Number(position), stream: STREAMS[stream === '1' ? 1 : 0], left: Number(left) };
  return piece && { piece, offset: Number(offset), isInGap: isInGap === '1', record };
}

/**
 * Compares two headers of fragmented MP4 (ISO/IEC 14496-12), and ignores what no decoder needs: user data, handlers,
 * dates, languages and stated bit rates. All other bytes must be equal, including those of unknown or malformed boxes.
 *
 * The walk takes linear time for any input, because it descends only along the fixed paths of `CONTAINERS`.
 */
import { isDeepStrictEqual } from 'node:util';

interface Box {
  readonly type: string;
  /** Where the box begins among its siblings, in bytes. */
  readonly offset: number;
  readonly body: Buffer;
}

/** The parts of a box that count in the comparison. */
type Content = string | number | Buffer | readonly Content[];

/** A box begins with its size and its type. */
const BOX_HEAD_BYTES = 8;
const MEDIA = 'moov/trak/mdia';
const CODECS = `${MEDIA}/minf/stbl/stsd`;
/**
 * Maps the path of each box whose children are compared to the size, in bytes, of the fields before its first child.
 */
const CONTAINERS: ReadonlyMap<string, number> = new Map([
  ['moov', 0],
  ['moov/trak', 0],
  [MEDIA, 0],
  [`${MEDIA}/minf`, 0],
  [`${MEDIA}/minf/stbl`, 0],
  [CODECS, 8],
  [`${CODECS}/mp4a`, 28],
  [`${CODECS}/mp4s`, 8],
  [`${CODECS}/mp4v`, 78],
  [`${CODECS}/enca`, 28],
  [`${CODECS}/encv`, 78],
]);
/** The boxes that the comparison skips: user data such as a title, handlers, extended language tags and bit rates. */
const IGNORED: ReadonlySet<string> = new Set(['udta', 'hdlr', 'elng', 'btrt']);
const BIT_RATE_BOX_BYTES = 20;
/** Matches the start of `esds` up to its bit rates: two descriptor headers, whose lengths ffmpeg pads to four bytes. */
const BEFORE_DESCRIPTOR_RATES = /^.{5}\x80{3}.{5}\x80{3}.{3}/s;
/** The bytes of the buffer size and of the maximum and average bit rates in `esds`. */
const DESCRIPTOR_RATES_BYTES = 11;
/** These boxes begin with a version and flags, followed by the dates of creation and modification. */
const DATED: ReadonlySet<string> = new Set(['moov/mvhd', 'moov/trak/tkhd']);
const VERSION_AND_FLAGS_BYTES = 4;
const LANGUAGE_BYTES = 2;

/** Whether segments written for one header would decode the same with the other. Malformed input never throws. */
export function areHeadersInterchangeable(first: Buffer, second: Buffer): boolean {
  return isDeepStrictEqual(fileContent(first), fileContent(second));
}

/**
 * Returns the parts of a header file that are compared. They include the offsets of the top-level boxes, because the
 * file may also hold fragments, which a playlist addresses by byte range.
 */
function fileContent(file: Buffer): Content {
  return splitBoxes(file)?.map((box) => [box.type, box.offset, boxContent(box, box.type)]) ?? file;
}

/** Splits the bytes into boxes. Returns undefined if they are not exactly a sequence of boxes with 32-bit sizes. */
function splitBoxes(bytes: Buffer): Box[] | undefined {
  const boxes: Box[] = [];
  let offset = 0;
  while (offset + BOX_HEAD_BYTES <= bytes.length) {
    const size = bytes.readUInt32BE(offset);
    if (size < BOX_HEAD_BYTES) return undefined;
    const type = bytes.toString('latin1', offset + 4, offset + BOX_HEAD_BYTES);
    boxes.push({ type, offset, body: bytes.subarray(offset + BOX_HEAD_BYTES, offset + size) });
    offset += size;
  }
  return offset === bytes.length ? boxes : undefined;
}

function boxContent(box: Box, path: string): Content {
  const fieldBytes = CONTAINERS.get(path);
  const children = fieldBytes === undefined ? undefined : splitBoxes(box.body.subarray(fieldBytes));
  if (children === undefined) return leafContent(box, path);
  const kept = children.filter(({ type }) => !IGNORED.has(type));
  const contents = kept.map((child) => [child.type, boxContent(child, `${path}/${child.type}`)]);
  return [box.body.subarray(0, fieldBytes), contents];
}

function leafContent({ type, body }: Box, path: string): Content {
  if (DATED.has(path)) return withoutDates(body);
  // The language is at byte 32 in version 1 of `mdhd`, whose times have 64 bits, and otherwise at byte 20.
  if (path === `${MEDIA}/mdhd`) return withoutDates(without(body, body[0] === 1 ? 32 : 20, LANGUAGE_BYTES));
  if (path === `${CODECS}/${type}`) return withoutBitRateBox(body);
  const before = type === 'esds' ? BEFORE_DESCRIPTOR_RATES.exec(body.toString('latin1')) : null;
  return before === null ? body : without(body, before[0].length, DESCRIPTOR_RATES_BYTES);
}

/** Removes a box's creation and modification dates. Each has 64 bits in version 1 of the box, and otherwise 32. */
function withoutDates(body: Buffer): Buffer {
  return without(body, VERSION_AND_FLAGS_BYTES, body[0] === 1 ? 16 : 8);
}

/**
 * Drops a final `btrt` box from a codec's entry. It searches from the end, where ffmpeg writes that box, because each
 * codec has its own fields at the front.
 */
function withoutBitRateBox(entry: Buffer): Buffer {
  const [last] = splitBoxes(entry.subarray(-BIT_RATE_BOX_BYTES)) ?? [];
  const isBitRate = last?.type === 'btrt' && BOX_HEAD_BYTES + last.body.length === BIT_RATE_BOX_BYTES;
  return isBitRate ? entry.subarray(0, -BIT_RATE_BOX_BYTES) : entry;
}

function without(bytes: Buffer, start: number, length: number): Buffer {
  return Buffer.concat([bytes.subarray(0, start), bytes.subarray(start + length)]);
}

/**
 * Parses a concat list as ffmpeg's concat demuxer does: each line has a keyword, then arguments with the quoting rules
 * of av_get_token. Only directives that cannot change how a file is opened are allowed. The directive `option` is
 * refused, because it could set any demuxer option, even the protocol whitelist.
 */
import { type Cursor, readToken } from '@reelhost/media/filtergraph';
import { valueProblem } from './value-types.js';
import type { Problem } from './verdict.js';

/** Largest list in bytes. */
export const MAX_LIST_BYTES = 1_048_576;

/** A parsed list. Its file names are as written there, so they are relative to the list's folder. */
export type ConcatList = { ok: true; files: { name: string; line: number }[] } | { ok: false; problem: Problem };

const BLANKS = ' \t\r\n';

/** Parses a list. `text` is decoded UTF-8. */
export function parseConcatList(text: string): ConcatList {
  const bad = (line: number, message: string, rule = 'list.syntax'): ConcatList => ({
    ok: false,
    problem: { rule, message: `line ${line} of the list: ${message}` },
  });
  if (text.includes('\0')) return bad(1, 'it contains a NUL character; write the list as plain text');
  if (text.includes('\ufffd')) return bad(1, 'it is not valid UTF-8; save the list as UTF-8');
  const files: { name: string; line: number }[] = [];
  for (const [at, raw] of text.split(/\r\n|\n|\r/).entries()) {
    const line = at + 1;
    const start = raw.search(/[^ \t\r\n]/);
    if (start < 0) continue;
    const rest = raw.slice(start);
    const end = rest.search(/[ \t\r\n]/);
    const keyword = end < 0 ? rest : rest.slice(0, end);
    if (keyword.startsWith('#')) continue;
    const cursor: Cursor = { text: end < 0 ? '' : rest.slice(end), at: 0 };
    while (cursor.at < cursor.text.length && BLANKS.includes(cursor.text.charAt(cursor.at))) cursor.at++;
    const argument = readToken(cursor, BLANKS);
    if (argument.unterminated) return bad(line, 'a quote is not closed');
    switch (keyword) {
      case 'ffconcat':
        if (argument.value !== 'version') return bad(line, '"ffconcat version 1.0" is expected');
        break;
      case 'file':
        if (argument.value === '') return bad(line, 'a file name is missing');
        files.push({ name: argument.value, line });
        break;
      case 'duration':
      case 'inpoint':
      case 'outpoint':
        if (valueProblem('time', argument.value) !== undefined)
          return bad(line, `${keyword} takes a time such as 12.5`);
        break;
      case 'stream':
      case 'exact_stream_id':
      case 'stream_meta':
      case 'stream_codec':
      case 'stream_extradata':
      case 'file_packet_meta':
      case 'file_packet_metadata':
      case 'chapter':
        break;
      case 'option':
        return bad(
          line,
          '"option" is not allowed, because it could set any option of the format; leave it out',
          'list.option',
        );
      default:
        return bad(
          line,
          `"${keyword.slice(0, 40)}" is not known; a list has lines such as: file 'clip.mp4'`,
          'list.directive',
        );
    }
  }
  if (files.length === 0) return bad(1, "no file is named; add lines such as: file 'clip.mp4'");
  return { ok: true, files };
}

/** Decodes UTF-8 that comes as one character per byte. Invalid bytes become U+FFFD. */
export function decodeUtf8(bytes: string): string {
  if (!/[\u0080-\uffff]/.test(bytes)) return bytes;
  let out = '';
  for (let at = 0; at < bytes.length; ) {
    const first = bytes.charCodeAt(at);
    const extra =
      first < 0x80
        ? 0
        : first >= 0xc2 && first <= 0xdf
          ? 1
          : first >= 0xe0 && first <= 0xef
            ? 2
            : first >= 0xf0 && first <= 0xf4
              ? 3
              : -1;
    let point = extra < 0 ? 0xfffd : extra === 0 ? first : first & (0x3f >> extra);
    let good = extra >= 0;
    for (let n = 1; good && n <= extra; n++) {
      const next = bytes.charCodeAt(at + n);
      good = next >= 0x80 && next <= 0xbf;
      point = (point << 6) | (next & 0x3f);
    }
    const minimum = [0, 0x80, 0x800, 0x10000][Math.max(extra, 0)] ?? 0;
    good &&= point >= minimum && point <= 0x10ffff && !(point >= 0xd800 && point <= 0xdfff);
    out += good ? String.fromCodePoint(point) : '\ufffd';
    at += good ? extra + 1 : 1;
  }
  return out;
}

/**
 * Checks chains of bitstream filters, `name=key=value:key=value,name2`, with the quoting rules of ffmpeg's
 * av_get_token. Each filter must be listed in tables/names.ts. No option of a bitstream filter names a file, so values
 * need only be printable.
 */

import { type Cursor, readToken } from '@reelhost/media/filtergraph';
import { BSFS } from './tables/names.js';
import type { Problem } from './verdict.js';

const KNOWN = new Set(BSFS);

/** The problem with a chain of bitstream filters, or undefined. */
export function bsfProblem(value: string): Problem | undefined {
  const cursor: Cursor = { text: value, at: 0 };
  for (;;) {
    const piece = readToken(cursor, ',');
    if (piece.unterminated) return { rule: 'bsf.syntax', message: 'a quote is not closed' };
    const name = piece.value.split('=', 1)[0] ?? '';
    if (!KNOWN.has(name))
      return { rule: 'bsf.unknown', message: `the bitstream filter "${name}" is not known; leave it out` };
    if (/[\u0000-\u001f\u007f]/.test(piece.value)) {
      return { rule: 'bsf.value', message: `the options of "${name}" may not contain control characters; remove them` };
    }
    if (cursor.at >= value.length) return undefined;
    cursor.at++;
  }
}

/** The codes of invitations, and the ids of the computers that used them. */
import { createHash, randomBytes } from 'node:crypto';
import { CODE_LENGTH, lettersOf, readInvitation } from '@reelhost/daemon/pairing';
import { HttpError } from '../http/http-answer.js';

/** A new code. */
export function newCode(): string {
  return lettersOf(randomBytes(CODE_LENGTH));
}

/** Letters as they are shown: `K7WM-2QXR`. */
export function inGroups(letters: string): string {
  return letters.replace(/(.{4})(?=.)/g, '$1-');
}

/** What the database keeps of a code. Undefined if the text is none. */
export function hashOfCode(typed: string): string | undefined {
  const code = readInvitation(typed)?.code;
  return code === undefined ? undefined : createHash('sha256').update(code).digest('hex');
}

export function unknownCode(): HttpError {
  const message = 'there is no invitation with this code; check it for typos, or ask for a new one';
  return new HttpError(404, 'unknown_code', message);
}

/** The id of a key in an organisation. It is always the same, so a repeated request makes no second device. */
export function deviceIdOf(publicKey: string, orgId: string): string {
  return lettersOf(createHash('sha256').update(`${publicKey}|${orgId}`).digest().subarray(0, 16)).toLowerCase();
}

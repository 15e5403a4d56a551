/** Generates and hashes invitation codes, and derives the ids of devices. */
import { createHash, randomBytes } from 'node:crypto';
import { CODE_LENGTH, lettersOf, readInvitation } from '@reelhost/daemon/gateway/pairing';
import { HttpError } from '../http/http-answer.js';

export function newCode(): string {
  return lettersOf(randomBytes(CODE_LENGTH));
}

/** Formats letters in groups of four, such as `K7WM-2QXR`. */
export function inGroups(letters: string): string {
  return letters.replace(/(.{4})(?=.)/g, '$1-');
}

/** Returns the hash under which a code is stored, or undefined if the text is not a code. */
export function hashOfCode(typed: string): string | undefined {
  const code = readInvitation(typed)?.code;
  return code === undefined ? undefined : createHash('sha256').update(code).digest('hex');
}

export function unknownCode(): HttpError {
  const message = 'there is no invitation with this code; check it for typos, or ask for a new one';
  return new HttpError(404, 'unknown_code', message);
}

/** Derives a device's id from its key and organisation, so that a repeated request creates no second device. */
export function deviceIdOf(publicKey: string, orgId: string): string {
  return lettersOf(createHash('sha256').update(`${publicKey}|${orgId}`).digest().subarray(0, 16)).toLowerCase();
}

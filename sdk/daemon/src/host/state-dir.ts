/** Locates the broker's state directory, and the folders of pins. */

import { dirname } from 'node:path';

/** The state directory, from the terms of `hello_ok`. Undefined for a Tay broker that is not reelhost's. */
export function stateDirOf(terms: { readonly sessionsDir: string }): string;
export function stateDirOf(terms: { readonly sessionsDir?: string | undefined } | undefined): string | undefined;
export function stateDirOf(terms: { readonly sessionsDir?: string | undefined } | undefined): string | undefined {
  return terms?.sessionsDir === undefined ? undefined : dirname(terms.sessionsDir);
}

/** The suffix of a folder of pins. No session id contains a plus sign. */
export const PIN_FOLDER_SUFFIX = '+pins';

/** The folder beside a session in which it pins cached sources. It is removed with the session. */
export function pinFolderOf(sessionDir: string): string {
  return `${sessionDir}${PIN_FOLDER_SUFFIX}`;
}

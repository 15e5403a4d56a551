/** Carries file names that need not be UTF-8. A byte name is a string with one Latin-1 character for each byte. */

export type ByteName = string & { readonly brand: 'ByteName' };

export function byteName(name: string): ByteName {
  return Buffer.from(name).toString('latin1') as ByteName;
}

export function pathBelow(folder: string, name: ByteName): Buffer {
  return Buffer.concat([Buffer.from(`${folder}/`), Buffer.from(name, 'latin1')]);
}

/** Returns a path for messages, in which a byte that is not UTF-8 becomes U+FFFD. */
export function shownPath(folder: string, name: ByteName): string {
  return pathBelow(folder, name).toString();
}

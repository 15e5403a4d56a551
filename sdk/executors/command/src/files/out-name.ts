/** Splits `out` into its folder and last name, and derives the alias that replaces that name on another host. */
import { createHash } from 'node:crypto';
import { dirname } from 'node:path';

const NOT_PLAIN = /^[.-]|[^\p{L}\p{M}\p{N}_.-]/u;
const EXTENSION = /(?:\.[\p{L}\p{M}\p{N}_-]{1,16}){1,2}$/u;
/** The longest plain name. It leaves space for the suffixes that a program adds. */
const MAX_OUT_BYTES = 200;

/** Returns the folder that receives the outputs, which is `out` itself if that ends with a slash. */
export function outFolderOf(out: string): string {
  return dirname(`${out}name`);
}

/** Returns the prefix of each output's name, which is empty if `out` ends with a slash. */
export function outNameOf(out: string): string {
  return out.slice(out.lastIndexOf('/') + 1);
}

/** Returns the name of `out` on the runner. A plain name is kept, because a program may write it into a playlist. */
export function plainName(name: string): string {
  const alias = aliasOf(name);
  return alias === undefined ? name : alias + extensionOf(name);
}

/**
 * Returns the alias of a name, or undefined if it is plain. No file contains an alias by chance, and no format escapes
 * it.
 */
export function aliasOf(name: string): string | undefined {
  if (!NOT_PLAIN.test(name) && Buffer.byteLength(name) <= MAX_OUT_BYTES) return undefined;
  return `out${createHash('sha256').update(name).digest('hex').slice(0, 12)}`;
}

export function extensionOf(name: string): string {
  return EXTENSION.exec(name)?.[0] ?? '';
}

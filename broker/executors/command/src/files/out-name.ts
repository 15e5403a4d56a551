/** Splits `out` into its folder and last name, and derives the alias that replaces that name on another host. */
import { createHash } from 'node:crypto';
import { dirname } from 'node:path';

const NOT_PLAIN = /^[.-]|[^\p{L}\p{M}\p{N}_.-]/u;
const EXTENSION = /(?:\.[\p{L}\p{M}\p{N}_-]{1,16}){1,2}$/u;
/**
 * The longest name of `out` that is sent to a runner unchanged. It leaves space for the suffixes that a program adds.
 */
const MAX_OUT_BYTES = 200;

/** Returns the folder that receives the outputs, which is `out` itself if that ends with a slash. */
export function outFolderOf(out: string): string {
  return dirname(`${out}name`);
}

/**
 * Returns the last component of `out`, with which each output's name begins. It is empty if `out` ends with a slash.
 */
export function outNameOf(out: string): string {
  return out.slice(out.lastIndexOf('/') + 1);
}

/**
 * Returns the name that `out` has on the runner. A long name, or one with special characters, is replaced by an alias.
 * Other names are kept, because a program may write the name into an output such as a playlist, which an alias breaks.
 */
export function plainName(name: string): string {
  const alias = aliasOf(name);
  return alias === undefined ? name : alias + extensionOf(name);
}

/**
 * Returns the alias that replaces a long name or one with special characters, or else undefined. The alias is a hash so
 * that the sender can search the outputs for it: no file contains it by chance, and no file format has to escape it.
 */
export function aliasOf(name: string): string | undefined {
  if (!NOT_PLAIN.test(name) && Buffer.byteLength(name) <= MAX_OUT_BYTES) return undefined;
  return `out${createHash('sha256').update(name).digest('hex').slice(0, 12)}`;
}

export function extensionOf(name: string): string {
  return EXTENSION.exec(name)?.[0] ?? '';
}

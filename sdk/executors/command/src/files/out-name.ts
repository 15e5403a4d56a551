/** The folder and the last name of `out`, and the alias that stands for it on another host. */
import { createHash } from 'node:crypto';
import { dirname } from 'node:path';

const NOT_PLAIN = /^[.-]|[^\p{L}\p{M}\p{N}_.-]/u;
const EXTENSION = /(?:\.[\p{L}\p{M}\p{N}_-]{1,16}){1,2}$/u;
/** Leaves the program room for its own endings. */
const MAX_OUT_BYTES = 200;

/** The folder that gets the outputs. It is `out` itself if that ends with a slash. */
export function outFolderOf(out: string): string {
  return dirname(`${out}name`);
}

/** What the name of each output begins with. Empty if `out` ends with a slash. */
export function outNameOf(out: string): string {
  return out.slice(out.lastIndexOf('/') + 1);
}

/** What `out` is called on the runner. A plain name stays, because a program may write it into a playlist. */
export function plainName(name: string): string {
  const alias = aliasOf(name);
  return alias === undefined ? name : alias + extensionOf(name);
}

/** Undefined for a plain name. No file contains an alias by chance, and no format escapes it. */
export function aliasOf(name: string): string | undefined {
  if (!NOT_PLAIN.test(name) && Buffer.byteLength(name) <= MAX_OUT_BYTES) return undefined;
  return `out${createHash('sha256').update(name).digest('hex').slice(0, 12)}`;
}

export function extensionOf(name: string): string {
  return EXTENSION.exec(name)?.[0] ?? '';
}

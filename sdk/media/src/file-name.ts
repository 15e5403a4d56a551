/** Keeps derived file names within the limit of the file system. */

/** `NAME_MAX` of Linux and macOS. */
export const MAX_FILE_NAME_BYTES = 255;

/** Returns the length of a name in UTF-8 bytes. */
export function bytesOf(name: string): number {
  return [...name].reduce((sum, character) => {
    const point = character.codePointAt(0) ?? 0;
    return sum + (point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x1_0000 ? 3 : 4);
  }, 0);
}

/**
 * Shortens `stem` if needed, so that `suffix` fits after it. A shortened stem ends in a hash, which keeps it distinct.
 */
export function fitStem(stem: string, suffix: string): string {
  const maxBytes = MAX_FILE_NAME_BYTES - bytesOf(suffix);
  if (bytesOf(stem) <= maxBytes) return stem;
  const characters = [...stem];
  // Hash the whole stem with FNV-1a.
  const hash = characters.reduce((sum, each) => Math.imul(sum ^ (each.codePointAt(0) ?? 0), 0x0100_0193), 0x811c_9dc5);
  const hashTag = `~${(hash >>> 0).toString(16).padStart(8, '0')}`;
  while (characters.length > 0 && bytesOf(characters.join('')) + hashTag.length > maxBytes) characters.pop();
  return `${characters.join('')}${hashTag}`;
}

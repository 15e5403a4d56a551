/** Keeps derived file names within the limit of the file system. */

/** `NAME_MAX` of Linux and macOS. */
export const MAX_FILE_NAME_BYTES = 255;

/** The length in UTF-8. */
export function bytesOf(name: string): number {
  return [...name].reduce((sum, character) => {
    const point = character.codePointAt(0) ?? 0;
    return sum + (point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x1_0000 ? 3 : 4);
  }, 0);
}

/** The stem, or if `ending` would not fit behind it, its start and a hash that keeps it apart from similar stems. */
export function fitStem(stem: string, ending: string): string {
  const room = MAX_FILE_NAME_BYTES - bytesOf(ending);
  if (bytesOf(stem) <= room) return stem;
  const characters = [...stem];
  // FNV-1a.
  const hash = characters.reduce((sum, each) => Math.imul(sum ^ (each.codePointAt(0) ?? 0), 0x0100_0193), 0x811c_9dc5);
  const mark = `~${(hash >>> 0).toString(16).padStart(8, '0')}`;
  while (characters.length > 0 && bytesOf(characters.join('')) + mark.length > room) characters.pop();
  return `${characters.join('')}${mark}`;
}

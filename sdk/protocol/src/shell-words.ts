/** Quotes the paths and names in a command that a message suggests, so that its reader can paste it into a shell. */

/**
 * The string as one word of a POSIX shell. A plain word stays as it is. Control characters are written as escapes in
 * `$'…'`, which bash and zsh read, because a terminal cannot show them.
 */
export function shellWord(word: string): string {
  if (/^[\p{L}\p{N}_@%+=:,./-]+$/u.test(word)) return word;
  if (!/\p{Cc}/u.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const escaped = word.replace(/['\\]/g, '\\$&').replace(/\p{Cc}/gu, (control) => {
    if (control === '\n' || control === '\t') return JSON.stringify(control).slice(1, -1);
    return encodeURIComponent(control).toLowerCase().replaceAll('%', '\\x');
  });
  return `$'${escaped}'`;
}

/** One line that a shell reads as these words. */
export function commandLine(words: readonly string[]): string {
  return words.map(shellWord).join(' ');
}

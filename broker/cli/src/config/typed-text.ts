/**
 * Undoes what editors, chats and web pages do to a pasted configuration: other line endings, unusual space characters,
 * curly quotes, and the fence of a code block. Text between straight quotes stays as it is.
 */

// Matches the unusual spaces and curly quotes that `asMeant` replaces. It also matches text in straight quotes and
// comments, so that these are skipped. The closing straight quote is optional, because otherwise each unclosed quote in
// a long line would cause another scan to the line's end.
const QUOTED_OR_ODD =
  /"(?:\\.|[^"\\\n])*"?|'[^'\n]*'?|#.*|[\u00a0\u2007\u202f\u3000]|[\u201c-\u201f]([^\u201c-\u201f\n]*)[\u201c-\u201f]/g;

/**
 * Repairs the line endings, spaces, quotes and code fences of a pasted text. Line numbers stay the same. A byte order
 * mark is removed, because it becomes invalid once `join` writes a line above it.
 */
export function asMeant(text: string): string {
  return text
    .replace(/^\ufeff/, '')
    .replace(/\r\n?/g, '\n')
    .replace(/^```.*$/gm, '')
    .replace(QUOTED_OR_ODD, (found, inner: string | undefined) => {
      if (inner !== undefined) return JSON.stringify(inner);
      return /^["'#]/.test(found) ? found : ' ';
    });
}

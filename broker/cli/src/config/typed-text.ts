/**
 * What editors, chats and web pages do to a configuration on its way: other line ends, spaces that only look like
 * spaces, curved quotes, and the fence of a code block. Texts between straight quotes stay as they are.
 */

// A quote may stay open: else each one in a long line would search to its end again.
const QUOTED_OR_ODD =
  /"(?:\\.|[^"\\\n])*"?|'[^'\n]*'?|#.*|[\u00a0\u2007\u202f\u3000]|[\u201c-\u201f]([^\u201c-\u201f\n]*)[\u201c-\u201f]/g;

/** The text as it was meant. Line numbers stay the same. */
export function asMeant(text: string): string {
  return text
    .replace(/\r\n?/g, '\n')
    .replace(/^```.*$/gm, '')
    .replace(QUOTED_OR_ODD, (found, inner: string | undefined) => {
      if (inner !== undefined) return JSON.stringify(inner);
      return /^["'#]/.test(found) ? found : ' ';
    });
}

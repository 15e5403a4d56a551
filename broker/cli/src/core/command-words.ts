/**
 * Splits a command line into words: the reverse of `commandLine`. It reads the quotes of a shell, but expands nothing.
 * So it refuses operators and expansions, which would otherwise reach the program as text without a warning.
 */

const BLANKS = /[ \t]+/y;
const SINGLE_QUOTED = /'([^']*)'/y;
const DOLLAR_QUOTED = /\$'((?:[^'\\]|\\.)*)'/sy;
const DOUBLE_QUOTED = /"((?:[^"\\]|\\.)*)"/sy;
const ESCAPED = /\\(.)/sy;
/** Excludes the other spaces and the curly quotes that word processors insert, because they only look like syntax. */
const PLAIN = /([^\s'"\\|&;<>()$`*?‘’“”]+)/y;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r', '\\': '\\', "'": "'", '"': '"' };

/** Each kind of piece that a word consists of, with the function that decodes it. */
const PIECES: readonly (readonly [RegExp, (text: string) => string])[] = [
  [PLAIN, String],
  [SINGLE_QUOTED, String],
  [ESCAPED, String],
  [DOLLAR_QUOTED, decodeDollarQuoted],
  [DOUBLE_QUOTED, decodeDoubleQuoted],
];

/** @throws SyntaxError that says what to write instead */
export function commandWords(line: string): string[] {
  const words: string[] = [];
  let at = 0;
  const take = (pattern: RegExp): string | undefined => {
    pattern.lastIndex = at;
    const match = pattern.exec(line);
    if (match === null) return undefined;
    at = pattern.lastIndex;
    return match[1];
  };
  const takePiece = (): { readonly text: string; readonly isQuoted: boolean } => {
    for (const [pattern, decode] of PIECES) {
      const text = take(pattern);
      if (text !== undefined) return { text: decode(text), isQuoted: pattern !== PLAIN };
    }
    throw unreadable(line.slice(at));
  };
  take(BLANKS);
  while (at < line.length) {
    if (/[~#]/.test(line.charAt(at))) throw needsShell(line.charAt(at));
    let word = '';
    let shape = '';
    while (/[^ \t]/.test(line.charAt(at))) {
      const { text, isQuoted } = takePiece();
      word += text;
      shape += isQuoted ? '_' : text;
    }
    refuseBrackets(shape);
    if (word.includes('\0')) throw new SyntaxError('a command cannot contain NUL');
    words.push(word);
    take(BLANKS);
  }
  return words;
}

/**
 * Refuses `[ab]`, `{a,b}` and `{1..3}`. Other brackets, as in `[ -e x ]` and `{}`, are text to a shell too.
 * @param shape a word in which `_` stands for each quoted piece
 */
function refuseBrackets(shape: string): void {
  const opening = shape.indexOf('[');
  if (opening >= 0 && shape.includes(']', opening + 2)) throw needsShell('[…]');
  /** For each open brace, whether it holds a list. */
  const open: boolean[] = [];
  for (const [token] of shape.matchAll(/[{},]|\.\./g)) {
    if (token === '{') open.push(false);
    else if (token !== '}') open.fill(true, -1);
    else if (open.pop() === true) throw needsShell('{…}');
  }
}

function decodeDollarQuoted(text: string): string {
  return text.replace(/(?:\\x[\da-fA-F]{2})+|\\(.)/gs, (bytes, letter: string | undefined) => {
    const character = letter === undefined ? decodeBytes(bytes) : ESCAPES[letter];
    if (character !== undefined) return character;
    throw new SyntaxError(`\\${letter} is unknown in $'…'; write \\n, \\t, \\r, \\\\, \\' or \\xHH`);
  });
}

function decodeBytes(escapes: string): string {
  try {
    return decodeURIComponent(escapes.replaceAll('\\x', '%'));
  } catch {
    throw new SyntaxError(`${escapes} is not UTF-8`);
  }
}

function decodeDoubleQuoted(text: string): string {
  return text.replace(/\\([$`"\\])|[$`]/g, (found, escaped: string | undefined) => {
    if (escaped === undefined) throw needsShell(found);
    return escaped;
  });
}

function unreadable(rest: string): SyntaxError {
  const first = rest.charAt(0);
  if (/^(?:\$?'|")/.test(rest)) return new SyntaxError('a quote is not closed');
  if (first === '\\') return new SyntaxError('it ends with \\; a command must be on one line');
  if (/[‘’“”]/.test(first)) return new SyntaxError(`${first} is a curly quote; write ', or put it between two '`);
  if (!/\s/.test(first)) return needsShell(first);
  const code = first.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0');
  return new SyntaxError(`U+${code} is not a plain space; replace it, or put it in single quotes`);
}

function needsShell(character: string): SyntaxError {
  return new SyntaxError(`no shell reads the ${character} here; put it in single quotes, or write: sh -c '…'`);
}

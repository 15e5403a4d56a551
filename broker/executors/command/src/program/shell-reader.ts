/**
 * Reads a shell's script far enough to tell whether the characters of a file's name arrive as text. It follows quotes,
 * substitutions, comments and here-documents, and the scripts that are passed on to `eval`, `trap` or another shell.
 * It changes nothing, so a mistake here cannot alter a name.
 *
 * Each character of a name has a NUL before it, which no argument can contain. Such a pair never equals any syntax.
 */
import { inlineScripts } from '@reelhost/daemon/tasks/inline-scripts';

const MARK = '\0';
const SPECIAL_UNQUOTED = /[ \t\n|&;<>()`\\"'*?[]/;
/** The characters after which `$` starts an expansion. */
const AFTER_DOLLAR = /[\w{([@*#?$!-]/;
const AFTER_DOLLAR_IN_ZSH = /[\p{L}\p{N}=~^+]/u;
const ESCAPED_IN_QUOTES = /[$`"\\\n]/;
const BEFORE_COMMAND = /^(?:if|then|elif|else|while|until|do|time|command|builtin|[{!])$/;

interface HereDocument {
  readonly delimiter: string;
  readonly isQuoted: boolean;
  readonly stripsTabs: boolean;
}

export function markName(name: string): string {
  return name.replace(/./gsu, `${MARK}$&`);
}

/** Returns the first marked character that the shell would read as code. */
export function codeInNames(script: string, shell: string): string | undefined {
  const found: string[] = [];
  new ShellReader(script, shell, found).commands();
  return found[0];
}

function plain(text: string): string {
  return text.replaceAll(MARK, '');
}

/** Each method reads from the current position. Those that return a string return what the shell passes on. */
class ShellReader {
  readonly #units: readonly string[];
  #at = 0;

  constructor(
    script: string,
    private readonly shell: string,
    private readonly found: string[],
  ) {
    this.#units = script.includes(MARK) ? (script.match(/\0?./gsu) ?? []) : [];
  }

  /** @param isSubstitution whether an unmatched `)` ends the commands */
  commands(isSubstitution = false): void {
    const documents: HereDocument[] = [];
    let words: string[] = [];
    let [depth, cases] = [0, 0];
    /** The depth at which `((` has begun a calculation, in which `<<` is a shift. */
    let calculation: number | undefined;
    while (this.#peek() !== '') {
      const unit = this.#peek();
      if (unit === '#') this.#line();
      else if (calculation === undefined && this.#take('<<')) {
        if (!this.#take('<')) documents.push(this.#hereDocument());
      } else if (/^[ \t<>]/.test(unit)) this.#at += 1;
      else if (/^[\n;&|()]/.test(unit)) {
        if (unit === '(' && this.#peek(-1) === '(') calculation ??= depth;
        this.#at += 1;
        this.#passedOn(words);
        words = [];
        if (unit === '\n') for (const document of documents.splice(0)) this.#body(document);
        if (unit === ')' && depth === 0 && cases === 0 && isSubstitution) return;
        if (unit === '(') depth += 1;
        if (unit === ')' && depth > 0) depth -= 1;
        if (calculation !== undefined && depth <= calculation) calculation = undefined;
      } else {
        const word = this.#word();
        if (words.length === 0) cases += Number(word === 'case') - Number(word === 'esac');
        if (words.length > 0 || !BEFORE_COMMAND.test(word)) words.push(word);
      }
    }
    this.#passedOn(words);
  }

  #passedOn(words: readonly string[]): void {
    const [name, ...args] = words;
    if (name === 'eval' || name === 'trap') this.#nested(args.join(' ')).commands();
    for (const { shell, at } of inlineScripts(words)) this.#nested(words[at] ?? '', shell).commands();
  }

  /** Reads unquoted text up to a character that matches `end`. */
  #word(end = /^[ \t\n|&;<>()]/): string {
    let word = '';
    let hasBrace = false;
    while (this.#peek() !== '' && !end.test(this.#peek())) {
      const char = plain(this.#peek());
      const isAtStart = /^[=:]?$/.test(word.slice(-1));
      const isBrace = /[{}]/.test(char) && /^(?:zsh|fish)$/.test(this.shell);
      const isInList = isBrace || (hasBrace && (char === ',' || (char === '.' && plain(this.#peek(1)) === '.')));
      const startsWord = word === '' && (char === '#' || (char === '=' && this.shell === 'zsh'));
      const isSpecial = SPECIAL_UNQUOTED.test(char) || end.test(char) || (char === '~' && isAtStart);
      hasBrace = char === '{' || (hasBrace && char !== '}');
      if (this.#take("'")) word += this.#singleQuoted(this.shell === 'fish');
      else if (this.#take("$'")) word += this.#singleQuoted(true);
      else if (this.#take('"')) word += this.#doubleQuoted('"');
      else word += this.#expansion(false) ?? this.#text(isSpecial || isInList || startsWord || this.#expands(/['"]/));
    }
    return word;
  }

  #singleQuoted(hasEscapes: boolean): string {
    let text = '';
    while (this.#peek() !== '' && !this.#take("'")) {
      if (hasEscapes) this.#take('\\');
      const char = plain(this.#peek());
      text += this.#text(char === "'" || (hasEscapes && char === '\\'));
    }
    return text;
  }

  /** @param end `"`, the `}` of a quoted `${…}`, or nothing for a here-document */
  #doubleQuoted(end: '"' | '}' | ''): string {
    let text = '';
    while (this.#peek() !== '' && (end === '' || !this.#take(end))) {
      const char = plain(this.#peek());
      const next = plain(this.#peek(1));
      const escapes = char === '\\' && (next === end || ESCAPED_IN_QUOTES.test(next));
      const isQuote = char === end || (end === '}' && /['"]/.test(char));
      if (end === '}' && this.#take('"')) text += this.#doubleQuoted('"');
      else
        text +=
          this.#expansion(true) ??
          this.#text(isQuote || (char === '`' && this.shell !== 'fish') || escapes || this.#expands());
    }
    return text;
  }

  /** Reads an escape or a substitution of the script's own, if one begins here. */
  #expansion(isQuoted: boolean): string | undefined {
    const next = this.#peek(1);
    if (this.#peek() === '\\' && !next.startsWith(MARK) && (!isQuoted || ESCAPED_IN_QUOTES.test(next))) {
      this.#at += 2;
      return next === '\n' ? '' : next;
    }
    if (this.#take('$(')) this.commands(true);
    else if (this.#take('`')) this.#backquoted();
    else if (this.#take('${')) {
      if (isQuoted) this.#doubleQuoted('}');
      else this.#word(/^\}/);
    } else if (this.#peek() === '$' && /^\0?[A-Za-z_]/.test(next)) {
      this.#at += 1;
      while (/\w/.test(this.#peek())) this.#text(true);
    } else return undefined;
    // The value of a substitution is unknown, so a plain word stands for it.
    return '_/';
  }

  #backquoted(): void {
    let script = '';
    while (this.#peek() !== '' && !this.#take('`')) {
      if (/^[$`\\]/.test(this.#peek(1))) this.#take('\\');
      script += this.#text(/[`\\]/.test(this.#peek()));
    }
    this.#nested(script).commands();
  }

  #hereDocument(): HereDocument {
    const stripsTabs = this.#take('-');
    while (/^[ \t]/.test(this.#peek())) this.#at += 1;
    const start = this.#at;
    const delimiter = this.#word();
    return { delimiter, stripsTabs, isQuoted: this.#units.slice(start, this.#at).join('') !== delimiter };
  }

  #body({ delimiter, isQuoted, stripsTabs }: HereDocument): void {
    let body = '';
    while (this.#peek() !== '') {
      const line = this.#line();
      this.#take('\n');
      if (plain(line).replace(stripsTabs ? /^\t*/ : '', '') === delimiter) {
        if (line.includes(MARK)) this.found.push(delimiter);
        break;
      }
      body += `${line}\n`;
    }
    if (!isQuoted) this.#nested(body).#doubleQuoted('');
  }

  #line(): string {
    let line = '';
    while (this.#peek() !== '' && this.#peek() !== '\n') line += this.#text(plain(this.#peek()) === '\n');
    return line;
  }

  /** Whether this character is a `$` that would start an expansion. @param also further characters that may follow it */
  #expands(also?: RegExp): boolean {
    if (plain(this.#peek()) !== '$') return false;
    const next = plain(this.#peek(1));
    if (this.shell === 'fish' || (this.shell === 'zsh' && AFTER_DOLLAR_IN_ZSH.test(next))) return true;
    return AFTER_DOLLAR.test(next) || also?.test(next) === true;
  }

  /** Reads one character. @param isCode whether it would be code here, if it belongs to a name */
  #text(isCode: boolean): string {
    const unit = this.#peek();
    if (isCode && unit.startsWith(MARK)) this.found.push(plain(unit));
    this.#at += 1;
    return unit;
  }

  #take(syntax: string): boolean {
    const isNext = [...syntax].every((char, ahead) => this.#peek(ahead) === char);
    if (isNext) this.#at += syntax.length;
    return isNext;
  }

  #peek(ahead = 0): string {
    return this.#units[this.#at + ahead] ?? '';
  }

  #nested(script: string, shell = this.shell): ShellReader {
    return new ShellReader(script, shell, this.found);
  }
}

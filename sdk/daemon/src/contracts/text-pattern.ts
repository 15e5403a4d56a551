/**
 * The `pattern` of an offered text: a regular expression without backreferences and lookaround. A stranger chooses the
 * text, so it never meets JavaScript's engine, which backtracks. This one follows all paths at once (Thompson, 1968), in
 * a time that is at most the length of the text times {@link MAX_PATTERN_STEPS}.
 */

/** Of a pattern whose repetitions are written out. */
const MAX_PATTERN_STEPS = 1_000;

type Accepts = (character: string) => boolean;

/** A state either reads one character or leads on without reading. */
interface State {
  readonly accepts: Accepts | undefined;
  readonly next: State[];
  /** The last round that has reached it. */
  round: number;
}

/** Builds the states of a part of the pattern, which lead to `next`. */
type Part = (next: State) => State;

const CLASSES: Readonly<Record<string, RegExp>> = {
  d: /\d/,
  D: /\D/,
  s: /\s/,
  S: /\S/,
  w: /\w/,
  W: /\W/,
  'p{L}': /\p{L}/u,
  'p{M}': /\p{M}/u,
  'p{N}': /\p{N}/u,
  'p{P}': /\p{P}/u,
  'p{S}': /\p{S}/u,
};
const CONTROLS: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t' };
const COUNTS: Readonly<Record<string, readonly [number, number]>> = {
  '*': [0, Number.POSITIVE_INFINITY],
  '+': [1, Number.POSITIVE_INFINITY],
  '?': [0, 1],
};

export class TextPattern {
  #rest: string;
  #steps = 0;
  #round = 0;
  readonly #end = this.#state([]);
  readonly #start: State;

  /** @throws SyntaxError whose message continues a sentence that starts with "pattern" */
  constructor(source: string) {
    if (source.length > MAX_PATTERN_STEPS) throw tooLarge();
    this.#rest = source;
    const whole = this.#choice(true);
    if (this.#rest !== '') throw new SyntaxError('has a ")" without a "("');
    this.#start = whole(this.#end);
  }

  /** Whether the whole text matches. */
  test(text: string): boolean {
    let states = this.#reach([this.#start]);
    for (const character of text) {
      const after: State[] = [];
      for (const { accepts, next } of states) if (accepts?.(character)) after.push(next[0] as State);
      states = this.#reach(after);
    }
    return states.includes(this.#end);
  }

  /** The states that read a character or end the pattern, each once. It empties `open`. */
  #reach(open: State[]): State[] {
    this.#round += 1;
    const states: State[] = [];
    for (let state = open.pop(); state !== undefined; state = open.pop()) {
      if (state.round === this.#round) continue;
      state.round = this.#round;
      if (state.accepts !== undefined || state === this.#end) states.push(state);
      else for (const next of state.next) open.push(next);
    }
    return states;
  }

  #choice(isOutermost: boolean): Part {
    const options = [this.#sequence(isOutermost)];
    while (this.#take(/^\|/)) options.push(this.#sequence(isOutermost));
    return (next) => this.#state(options.map((option) => option(next)));
  }

  /** The whole text must match, so the outer anchors change nothing. */
  #sequence(isOutermost: boolean): Part {
    const parts: Part[] = [];
    if (isOutermost) this.#take(/^\^/);
    while (!/^(?:[|)]|$)/.test(this.#rest) && !(isOutermost && this.#take(/^\$(?=\||$)/)))
      parts.push(this.#repeated(this.#atom()));
    return (next) => parts.reduceRight((after, part) => part(after), next);
  }

  #repeated(part: Part): Part {
    const [mark, sign = '', from, comma, to] = this.#take(/^(?:([*+?])|\{(\d{1,9})(?:(,)(\d{0,9}))?\})\??/) ?? [];
    if (mark === undefined) return part;
    const [least, most] = COUNTS[sign] ?? [Number(from), Number(comma ? to || Number.POSITIVE_INFINITY : from)];
    if (least > most) throw new SyntaxError(`has ${mark}, whose numbers are out of order`);
    return (next) => {
      let first = next;
      if (most === Number.POSITIVE_INFINITY) {
        first = this.#state([next]);
        first.next.push(part(first));
      } else for (let n = least; n < most; n += 1) first = this.#state([next, part(first)]);
      for (let n = 0; n < least; n += 1) first = part(first);
      return first;
    };
  }

  #atom(): Part {
    if (this.#take(/^\((?:\?:)?/)) {
      if (this.#rest.startsWith('?')) throw new SyntaxError('has "(?", but supports no flags, names or lookaround');
      const group = this.#choice(false);
      if (!this.#take(/^\)/)) throw new SyntaxError('has a "(" without a ")"');
      return group;
    }
    const [misplaced] = this.#take(/^[*+?{}\]^$]/) ?? [];
    if (misplaced) throw new SyntaxError(`has a misplaced "${misplaced}"; for that character write \\${misplaced}`);
    const accepts = remembering(
      this.#take(/^\./) ? isInLine : this.#take(/^\[/) ? this.#set() : testOf(this.#character()),
    );
    return (next) => this.#state([next], accepts);
  }

  #set(): Accepts {
    const isNegated = this.#take(/^\^/) !== null;
    const members: Accepts[] = [];
    while (!this.#take(/^]/)) {
      if (this.#rest === '') throw new SyntaxError('has a "[" without a "]"');
      if (this.#rest.startsWith('[:')) throw new SyntaxError('has "[:"; write a class such as \\p{L}, \\d or a-z');
      const from = this.#character();
      const isRange = typeof from === 'string' && this.#take(/^-(?!]|$)/) !== null;
      members.push(isRange ? rangeOf(from, this.#character()) : testOf(from));
    }
    return (character) => members.some((accepts) => accepts(character)) !== isNegated;
  }

  /** One character, or a class such as `\d`. */
  #character(): string | RegExp {
    const [text = '', escaped] = this.#take(/^(?:\\(p\{\w{1,30}\}|.?)|.)/su) ?? [];
    if (escaped === undefined) return text;
    const found = CLASSES[escaped] ?? CONTROLS[escaped] ?? /^[^\p{L}\p{N}]$/u.exec(escaped)?.[0];
    if (found !== undefined) return found;
    const known = Object.keys({ ...CLASSES, ...CONTROLS }).map((name) => `\\${name}`);
    throw new SyntaxError(`has ${text}, but supports only ${known.join(' ')}`);
  }

  #take(head: RegExp): RegExpExecArray | null {
    const found = head.exec(this.#rest);
    this.#rest = this.#rest.slice(found?.[0].length ?? 0);
    return found;
  }

  #state(next: State[], accepts?: Accepts): State {
    this.#steps += 1;
    if (this.#steps > MAX_PATTERN_STEPS) throw tooLarge();
    return { accepts, next, round: 0 };
  }
}

/** All repetitions of an atom ask about the same character in turn. */
function remembering(accepts: Accepts): Accepts {
  let [last, isAccepted] = ['', false];
  return (character) => {
    if (character !== last) [last, isAccepted] = [character, accepts(character)];
    return isAccepted;
  };
}

function isInLine(character: string): boolean {
  return /./u.test(character);
}

function testOf(wanted: string | RegExp): Accepts {
  return typeof wanted === 'string' ? (character) => character === wanted : (character) => wanted.test(character);
}

function rangeOf(from: string, to: string | RegExp): Accepts {
  const code = (character: string): number => character.codePointAt(0) ?? 0;
  if (typeof to !== 'string' || code(from) > code(to))
    throw new SyntaxError(`has a range from "${from}" that does not end with a later character`);
  return (character) => code(character) >= code(from) && code(character) <= code(to);
}

function tooLarge(): SyntaxError {
  const advice = 'write + or * in place of a large count, and leave the length to max_length';
  return new SyntaxError(`has more than ${MAX_PATTERN_STEPS} steps; ${advice}`);
}

/**
 * Defines the validator's refusals, and builds their messages. A check never throws for bad input. It returns a
 * `Problem`, and its caller, which knows the word of the argv, turns that into a denial.
 */

/**
 * The reason for a refusal. `rule` is a stable name (see README.md in this folder). `message` says what is wrong
 * and how to fix it.
 */
export type Problem = {
  rule: string;
  message: string;
  /**
   * The missing file, for the rule `path.missing`. It can differ from the refused word, which may be a filtergraph or a
   * concat list that names the file.
   */
  missing?: string;
};

/**
 * A refusal as the op reports it (`argv_not_allowed`, remote specification, "Media session ops and argv validation").
 */
export type Denial = {
  verdict: 'deny';
  code: 'argv_not_allowed';
  rule: string;
  /** Position in argv (0-based); -1 when the argv as a whole is meant. */
  index: number;
  /** The word that is refused, shortened to 200 characters. */
  argument: string;
  message: string;
  /** The `missing` of {@link Problem}, escaped and shortened for display. */
  missing?: string;
};

const SHOWN_CHARACTERS = 200;
/**
 * How many characters are kept at each end of a long message. A message may quote a value as long as a filtergraph. Its
 * end is kept too, because that says how to fix the problem.
 */
const MESSAGE_END_CHARACTERS = 600;

/** Escapes control characters and text-direction marks, which a terminal would interpret instead of displaying. */
export function visible(text: string): string {
  return text.replace(
    /[\u0000-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Shortens a word for messages and makes control characters visible. */
export function shown(word: string): string {
  const text = visible(word);
  return text.length > SHOWN_CHARACTERS ? `${text.slice(0, SHOWN_CHARACTERS)}…` : text;
}

function abridged(message: string): string {
  if (message.length <= 2 * MESSAGE_END_CHARACTERS) return message;
  const characters = [...message];
  return [...characters.slice(0, MESSAGE_END_CHARACTERS), '…', ...characters.slice(-MESSAGE_END_CHARACTERS)].join('');
}

/** Builds a denial, whose message has the form `argv[INDEX] "WORD": MESSAGE (rule RULE)`. */
export function denial(problem: Problem, index: number, argument: string): Denial {
  const word = shown(argument);
  const where = index < 0 ? 'argv' : `argv[${index}] "${word}"`;
  return {
    verdict: 'deny',
    code: 'argv_not_allowed',
    rule: problem.rule,
    index,
    argument: word,
    message: `${where}: ${visible(abridged(problem.message))} (rule ${problem.rule})`,
    ...(problem.missing !== undefined && { missing: visible(abridged(problem.missing)) }),
  };
}

/**
 * Returns a denial's message for the user of a local job. It omits the rule, the position in the argv and the words "of
 * the session", which mean nothing to that user.
 */
export function localMessage({ message }: Denial): string {
  return message.replaceAll(' of the session', '').replace(/^argv\[\d+\] | \(rule [\w.-]+\)$/g, '');
}

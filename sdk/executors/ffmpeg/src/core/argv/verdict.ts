/**
 * Defines the validator's refusals, and builds their messages. A check never throws for bad input. It returns a
 * `Problem`, and its caller, which knows the word of the argv, turns that into a denial.
 */

/**
 * The reason for a refusal. `rule` is a stable name (docs/reference/argv-validator.md). `message` also tells the reader what to
 * do.
 */
export type Problem = {
  rule: string;
  message: string;
  /** With `path.missing`: the file, which may be only a part of the word, or a line of a list. */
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
 * How much is kept of each end of a long message. A message may quote a value as long as a filtergraph, and its end has
 * the fix.
 */
const MESSAGE_END_CHARACTERS = 600;

/** Escapes the characters that a terminal obeys instead of showing. */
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

/** Builds a denial: `<argument>: <message> [rule]`. */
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

/** The message for the user of a local job, who knows no session and no position in the argv. */
export function localMessage({ message }: Denial): string {
  return message.replaceAll(' of the session', '').replace(/^argv\[\d+\] | \(rule [\w.-]+\)$/g, '');
}

/** The syntax of a `[[task]]`, shared by the configuration and the command executor. */

/** `{name}`, or `{name:path}` for a value that is made an absolute path. */
export interface Placeholder {
  readonly name: string;
  readonly isPath: boolean;
}

/** The bridge derives its task keys from these prefixes, so a command must never register one. */
const RESERVED = /^(?:reelbolt|reelhost|bencher)\./;
const MAX_NAME_BYTES = 255;
const BRACES = /(\{\{[\p{L}_][\p{L}\p{N}_-]{0,63}(?::path)?\}\}|(?<!\$)\{[\p{L}_][\p{L}\p{N}_-]{0,63}(?::path)?\})/u;

/**
 * Splits one argument into text and placeholders. `{{name}}` is the text `{name}`. Other braces are text, so that JSON,
 * awk programs and `${VARIABLE}` need no escaping.
 */
export function parseArgument(template: string): (string | Placeholder)[] {
  const parts = template.split(BRACES).map((piece, at) => {
    if (at % 2 === 0) return piece;
    const inner = piece.slice(1, -1);
    if (inner.startsWith('{')) return inner;
    const [name = '', modifier] = inner.split(':');
    return { name, isPath: modifier !== undefined };
  });
  return parts.filter((part) => part !== '');
}

/** The names of a command's placeholders, each once. */
export function placeholdersOf(command: readonly string[]): string[] {
  return [...new Set(command.flatMap(parseArgument).flatMap((part) => (typeof part === 'string' ? [] : part.name)))];
}

/** Why a task cannot be served, or undefined. The message continues a sentence that starts with the key. */
export function commandTaskProblem(
  name: string,
  command: readonly string[],
  outputs: readonly string[] = [],
): { readonly key: 'name' | 'command' | 'outputs'; readonly message: string } | undefined {
  if (name === '' || Buffer.byteLength(name) > MAX_NAME_BYTES || /\p{Cc}/u.test(name)) {
    return { key: 'name', message: `must have 1 to ${MAX_NAME_BYTES} bytes and no control characters` };
  }
  const reserved = RESERVED.exec(name)?.[0];
  if (reserved !== undefined) {
    return {
      key: 'name',
      message: `must not start with "${reserved}", which is reserved for built-in and remote work`,
    };
  }
  const [program = ''] = command;
  if (program === '' || placeholdersOf([program]).length > 0) {
    return { key: 'command', message: 'must be a fixed program, then one string per argument: ["whisper", "{file}"]' };
  }
  if (command.some((argument) => argument.includes('\0'))) return { key: 'command', message: 'must not contain NUL' };
  if (outputs.some((path) => path === '' || path.includes('\0'))) return { key: 'outputs', message: 'must be paths' };
  const stray = placeholdersOf(outputs).find((placeholder) => !placeholdersOf(command).includes(placeholder));
  if (stray !== undefined) return { key: 'outputs', message: `has {${stray}}, but the command does not` };
  return undefined;
}

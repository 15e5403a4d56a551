/**
 * Describes thrown values and what caused them. It shows no property but the name, message, code and stack, because
 * the errors of HTTP clients carry whole requests with their credentials.
 */

const MAX_CAUSES = 10;
const FRAMES_PER_CAUSE = 3;

/** The message of any thrown value. */
export function messageOf(thrown: unknown): string {
  const { message } = Object(thrown) as { message?: unknown };
  if (typeof message === 'string') return message;
  const text = String(thrown);
  if (text !== '[object Object]') return text;
  return `an object without a message, with the keys [${Object.keys(Object(thrown)).join(', ')}]`;
}

/**
 * Yields the causes of a thrown value, the nearest first: each `cause`, and each member of an `AggregateError`. It
 * throws if a getter for `cause` or `errors` throws.
 */
function* causesOf(thrown: unknown): Generator<unknown> {
  const found = new Set([thrown]);
  let count = 0;
  for (const error of found) {
    if (count > 0) yield error;
    if (count++ === MAX_CAUSES) return;
    const { cause, errors } = Object(error) as { cause?: unknown; errors?: unknown };
    if (cause !== undefined && cause !== null) found.add(cause);
    if (Array.isArray(errors)) for (const member of errors.slice(0, MAX_CAUSES)) found.add(member);
  }
}

/** Whether a thrown value or one of its causes is of this class. */
export function hasCause(thrown: unknown, kind: new (...args: never[]) => unknown): boolean {
  try {
    return [thrown, ...causesOf(thrown)].some((error) => error instanceof kind);
  } catch {
    return false;
  }
}

/** Returns a "Caused by:" text with the first stack frames for each cause of a thrown value. */
export function describeCauses(thrown: unknown): string[] {
  const texts: string[] = [];
  try {
    for (const cause of causesOf(thrown)) texts.push(describeCause(cause));
  } catch {
    texts.push('Caused by: a value that cannot be described');
  }
  return texts;
}

function describeCause(cause: unknown): string {
  const { name, code, stack } = Object(cause) as { name?: unknown; code?: unknown; stack?: unknown };
  const title = typeof name === 'string' ? `${name}: ${messageOf(cause)}` : messageOf(cause);
  const addsCode = (typeof code === 'string' || typeof code === 'number') && !title.includes(String(code));
  const frames = typeof stack === 'string' ? (stack.match(/^ {4}at .*/gm) ?? []) : [];
  return [`Caused by: ${title}${addsCode ? ` (${code})` : ''}`, ...frames.slice(0, FRAMES_PER_CAUSE)].join('\n');
}

/** What every message must keep to. A broker ends the connection at one that does not, so the suite does the same. */

/** Strings, and the colon behind those that are keys. One without an end reaches to the end, so the search stays linear. */
const STRINGS = /"[^"\\]*(?:\\[\s\S][^"\\]*)*(?:"(\s*:)?|\\?$)/g;
const MAX_ID_BYTES = 128;

/** The number of keys in a value and in all values inside it. */
function keysIn(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  const inner = Object.values(value).reduce((sum: number, one) => sum + keysIn(one), 0);
  return Array.isArray(value) ? inner : inner + Object.keys(value).length;
}

function isId(text: unknown): boolean {
  return typeof text === 'string' && text !== '' && !text.includes('\0') && Buffer.byteLength(text) <= MAX_ID_BYTES;
}

/** What a broker refuses in the extension's part of a `hello`, or undefined. */
export function helloFaultOf({
  pid,
  pid_namespace,
  instance_id,
  resume,
  max_silence_ms,
  after_results,
}: {
  readonly [field: string]: unknown;
}): string | undefined {
  if (pid !== undefined && pid !== null && !Number.isInteger(pid)) return 'pid must be an integer';
  for (const [name, text] of Object.entries({ pid_namespace, instance_id })) {
    if (!isId(text ?? 'absent')) return `${name} must be a string of 1 to 128 bytes without NUL`;
  }
  if (typeof (after_results ?? false) !== 'boolean') return 'after_results must be a boolean';
  const silenceMs = max_silence_ms ?? 1;
  if (!Number.isInteger(silenceMs) || Number(silenceMs) < 1 || Number(silenceMs) > 86_400_000) {
    return 'max_silence_ms must be an integer from 1 to 86,400,000';
  }
  if (resume === undefined || resume === null) return undefined;
  if (!Array.isArray(resume)) return 'resume must be an array';
  for (const entry of resume) {
    for (const name of ['execution_id', 'reservation_id', 'job_id']) {
      if (typeof entry?.[name] !== 'string') return `each entry of resume must have the ${name} of its execute`;
    }
    if (entry.state !== 'running' && entry.state !== 'finished') return 'the state in resume is running or finished';
  }
  const ids = new Set(resume.map((entry) => entry.execution_id));
  return ids.size === resume.length ? undefined : 'resume has an execution twice';
}

/** What is wrong with a message that is correct JSON, and what to change; or undefined. */
export function faultOf(message: { readonly [field: string]: unknown }, text: string): string | undefined {
  const { version, type, request_id: id } = message;
  let keys = 0;
  for (const [, colon] of text.matchAll(STRINGS)) if (colon !== undefined) keys += 1;
  if (keys !== keysIn(message)) return 'an object with a key twice; send each key once';
  if (version !== 1 || /"version"\s*:\s*1[.eE]/.test(text))
    return 'a message without "version":1; write it as an integer';
  if (typeof type !== 'string') return 'a message without a type';
  // The last words of a broker have no request id.
  if (type === 'error' && id === undefined) return undefined;
  return isId(id) ? undefined : `${type} without a correct request_id; send a string of 1 to 128 bytes without NUL`;
}

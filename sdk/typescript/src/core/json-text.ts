/**
 * Writes values as JSON, and rejects values that JSON cannot represent. `JSON.stringify` alone would silently change
 * those, for example NaN to null and a Map to {}.
 */
import { RawJson } from '@reelhost/protocol';
import { isWellFormed, toWellFormed } from './unicode.js';

/**
 * Deeper nesting than this is refused, as it exceeds the protocol's limits anyway. The limit also ends the walk of a
 * value that contains itself.
 */
const MAX_LEVELS = 40;
const PLAIN_KEY = /^[A-Za-z_$][\w$]*$/;

/**
 * The placeholder for raw JSON while the rest of a value is written. No string can equal this lone surrogate, because
 * all strings are made well-formed first.
 */
const RAW_MARKER = '\ud800';
const WRITTEN_RAW_MARKERS = /"\\ud800"(?!:)/g;

/** An object that is sent as JSON. Its values are checked at run time. */
// biome-ignore lint/suspicious/noExplicitAny: only this type accepts an interface and can still be read as a JsonObject
export type JsonInput = { [key: string]: any };

/** Records whether a value needs conversion before it can be written as JSON. */
type Findings = { needsConversion: boolean };

type Fault = { readonly path: string; readonly problem: string };

/** A value's JSON text, or a fault that names the first part that JSON cannot represent: `$.peaks[3] is NaN`. */
export type JsonText = { readonly text: string } | { readonly fault: string };

/** The JSON text of a value; undefined becomes null. U+FFFD replaces half a surrogate pair in strings. */
export function jsonTextOf(value: unknown): JsonText {
  const findings: Findings = { needsConversion: false };
  const fault = faultOf(value, 1, findings);
  if (fault !== null) return { fault: `$${fault.path} ${fault.problem}` };
  if (findings.needsConversion) return { text: writeJson(value) };
  const text = JSON.stringify(value) ?? 'null';
  // Write the value again if it has a lone surrogate, because JSON.stringify escapes it in a form that peers reject.
  return { text: /\\ud[89a-f]/i.test(text) ? writeJson(value) : text };
}

/** Writes a value that JSON can represent. A `RawJson` in it keeps its text, and typed arrays become arrays. */
export function writeJson(value: unknown): string {
  const rawTexts: string[] = [];
  const text = JSON.stringify(value, (_key, member: unknown) => {
    if (typeof member === 'string') return toWellFormed(member);
    if (isNumberArray(member)) return Array.from(member);
    if (!(member instanceof RawJson)) return member;
    rawTexts.push(member.text);
    return RAW_MARKER;
  });
  const texts = rawTexts.values();
  return (text ?? 'null').replace(WRITTEN_RAW_MARKERS, () => texts.next().value ?? 'null');
}

/**
 * Whether a value is a typed array of numbers, such as a model's `Float32Array`. A `Uint8Array` does not count, because
 * bytes belong in a file or in base64.
 */
function isNumberArray(value: unknown): value is Float64Array {
  return ArrayBuffer.isView(value) && 'BYTES_PER_ELEMENT' in value && !(value instanceof Uint8Array);
}

function faultOf(value: unknown, level: number, findings: Findings): Fault | null {
  const fault = (problem: string): Fault => ({ path: '', problem });
  if (typeof value === 'number') return Number.isFinite(value) ? null : fault(`is ${value}`);
  if (typeof value === 'bigint') return fault('is a BigInt: return its text, or the whole result with raw()');
  if (typeof value === 'function' || typeof value === 'symbol') return fault(`is a ${typeof value}`);
  if (typeof value !== 'object' || value === null) return null;
  if (level > MAX_LEVELS) return fault('is nested too deeply, or contains itself');
  if (Array.isArray(value)) return firstFault(value.entries(), (at) => `[${at}]`, level, findings);
  if (value instanceof RawJson || isNumberArray(value)) {
    findings.needsConversion = true;
    return value instanceof RawJson ? null : faultOf(Array.from(value), level, findings);
  }
  if ('toJSON' in value && typeof value.toJSON === 'function') return faultOf(value.toJSON(), level + 1, findings);
  const members = Object.entries(value);
  const isPlain = [null, Object.prototype].includes(Object.getPrototypeOf(value));
  if (ArrayBuffer.isView(value) || (members.length === 0 && !isPlain)) return fault(`is a ${value.constructor.name}`);
  const badKey = members.find(([key]) => !isWellFormed(key));
  if (badKey !== undefined) return fault(`has the key ${JSON.stringify(badKey[0])} with half a surrogate pair`);
  return firstFault(members, (key) => (PLAIN_KEY.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`), level, findings);
}

function firstFault<Key>(
  members: Iterable<readonly [Key, unknown]>,
  pathOf: (key: Key) => string,
  level: number,
  findings: Findings,
): Fault | null {
  for (const [key, member] of members) {
    const fault = faultOf(member, level + 1, findings);
    if (fault !== null) return { path: pathOf(key) + fault.path, problem: fault.problem };
  }
  return null;
}

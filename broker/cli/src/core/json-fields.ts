/**
 * Reads JSON of other processes without a schema library, which would take longer to load than `reelhost status` runs.
 */

/** An object whose members are not known yet. */
export type Fields = Readonly<Record<string, unknown>>;

/** Whether a value is an object other than null or an array. */
export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Returns the value if it is an object, and otherwise an empty object. */
export function fieldsOf(value: unknown): Fields {
  return isFields(value) ? value : {};
}

/** Returns the value if it is a non-empty string, and otherwise null. */
export function textOf(value: unknown): string | null {
  return typeof value === 'string' && value !== '' ? value : null;
}

/** Returns the value if it is a finite number, and otherwise null. */
export function numberOf(value: unknown): number | null {
  return typeof value === 'number' && Number.isFinite(value) ? value : null;
}

/** Formats Unix milliseconds as RFC 3339. Returns null for anything but a number. */
export function timeOf(value: unknown): string | null {
  return typeof value === 'number' ? new Date(value).toJSON() : null;
}

/** Returns the value if it is an array, and otherwise an empty array. */
export function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}

/**
 * Reads JSON of other processes without a schema library, which would take longer to load than `reelhost status` runs.
 */

/** An object whose members are not known yet. */
export type Fields = Readonly<Record<string, unknown>>;

/** Whether a value is an object. */
export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** The members of an object; none for anything else. */
export function fieldsOf(value: unknown): Fields {
  return isFields(value) ? value : {};
}

/** A text that is not empty, or null. */
export function textOf(value: unknown): string | null {
  return typeof value === 'string' && value !== '' ? value : null;
}

/** A finite number, or null. */
export function numberOf(value: unknown): number | null {
  return typeof value === 'number' && Number.isFinite(value) ? value : null;
}

/** Unix milliseconds as RFC 3339; null for anything else. */
export function timeOf(value: unknown): string | null {
  return typeof value === 'number' ? new Date(value).toJSON() : null;
}

/** A list; an empty one for anything else. */
export function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}

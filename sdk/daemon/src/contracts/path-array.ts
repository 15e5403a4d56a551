/**
 * Returns the entries of an input's value, if that is an array. The JSON of an array of strings counts too, because a
 * command line gives only strings. `[2024]` and `[draft] notes` stay names.
 */
export function pathArrayOf(value: unknown): unknown[] | undefined {
  if (Array.isArray(value)) return value;
  if (typeof value !== 'string' || !value.startsWith('[')) return undefined;
  try {
    const array = JSON.parse(value) as unknown[];
    return array.every((each) => typeof each === 'string') ? array : undefined;
  } catch {
    return undefined;
  }
}

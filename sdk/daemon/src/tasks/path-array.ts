/**
 * Returns the value of a task's input as an array, or undefined if it is not one. A string that holds a JSON array of
 * strings is parsed, because a command line can pass only strings. Other strings, such as `[2024]` and `[draft] notes`,
 * are ordinary file names.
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

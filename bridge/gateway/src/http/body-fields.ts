/**
 * Validates the fields of request bodies. The schemas' messages start with "must be", because `parse` puts the field's
 * name in front of them.
 */
import { z } from 'zod';
import { UNSTORABLE } from '../store/database.js';
import { HttpError } from './http-answer.js';

export const NO_TEXT = 'must be a string of 1 to 256 characters';
export const text = z.custom<string>(
  (value) => typeof value === 'string' && value !== '' && value.length <= 256 && !UNSTORABLE.test(value),
  NO_TEXT,
);

export function texts(most: number): z.ZodType<string[]> {
  const isList = (value: unknown): boolean => Array.isArray(value) && value.length <= most;
  return z.custom<string[]>(isList, `must be an array of at most ${most} strings`).pipe(z.array(text));
}

/** Returns the schema of an integer from 0 to `most`, which may be absent or null. */
export function whole(most: number = Number.MAX_SAFE_INTEGER): z.ZodType<number | null | undefined> {
  const message = `must be an integer from 0 to ${most}`;
  return z.int(message).min(0, message).max(most, message).nullish();
}

/**
 * Validates a value. If the value is a single field, pass its `name` for the message.
 * @throws {HttpError} 400 for the first wrong field
 */
export function parse<T>(schema: z.ZodType<T>, value: unknown, name = ''): T {
  const { data, error } = schema.safeParse(value);
  if (error === undefined) return data;
  const { path = [], message } = error.issues[0] ?? {};
  const field = path.findLast((key) => typeof key === 'string') ?? name;
  throw bad(`${typeof path.at(-1) === 'number' ? 'each of ' : ''}${field} ${message}`);
}

export function bad(message: string): HttpError {
  return new HttpError(400, 'bad_request', message);
}

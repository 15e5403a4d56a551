import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { Config } from './config-tables.js';

const page = (name: string) => readFileSync(new URL(`../../../../docs/reference/${name}.md`, import.meta.url), 'utf8');
const LINES = [page('configuration'), page('benchmark-executor')].join('\n').split('\n');

/** Each key with a maximum, and its range as the reference writes it. */
function rangesOf(schema, key = ''): [string, string][] {
  if (schema.maximum < Number.MAX_SAFE_INTEGER) return [[key, `${schema.minimum} to ${schema.maximum}`]];
  const members = Object.entries((schema.items ?? schema).properties ?? {});
  return members.flatMap(([name, member]) => rangesOf(member, name));
}

test('the reference states the range of each bounded key', () => {
  const ranges = rangesOf(z.toJSONSchema(Config, { io: 'input', unrepresentable: 'any' }));
  expect(ranges).toContainEqual(['burst', '1 to 30']);
  const isStated = ([key, range]: [string, string]) =>
    LINES.some((line) => line.includes(`${key}\``) && new RegExp(`(?<!\\d)${range}(?!\\d)`).test(line));
  expect(ranges.filter((range) => !isStated(range))).toEqual([]);
});

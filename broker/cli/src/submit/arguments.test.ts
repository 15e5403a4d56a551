import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { numericCron } from '../schedules/cron-text.js';
import { parseArgumentLines, parseArguments, readInput } from './arguments.js';
import { adviceFor } from './task-host.js';

it.each([
  ['{"a":1,}', 'line 1, column 8'],
  ['{"a":1, }', 'trailing comma'],
  ['{"a":[1,]}', 'trailing comma'],
  ['{"a":1},', 'trailing comma'],
  ['{"a":Infinity}', 'JSON has no Infinity'],
  ['{"a":-Infinity}', 'JSON has no Infinity'],
  ['{"a":NaN}', 'or NaN'],
  ['{"é😀":x}', 'line 1, column 7'],
  ['{\n  "a": 1\n  "b": 2\n}', 'line 3, column 3'],
  ['{"a":', 'column 6: unexpected end'],
  ['{file:a.wav}', 'single quotes around the JSON'],
  ['{“a”:1}', 'straight double quotes'],
  ['{"a":"C:\\Videos"}', 'backslash'],
  ['{"a":1,"a":2}', 'duplicate key'],
  ['[1]', 'must be a JSON object'],
  [`{"a":${'['.repeat(40)}${']'.repeat(40)}}`, 'too deep'],
])('explains %j', (text, message) => {
  expect(() => parseArguments(text)).toThrow(message);
});

it('agrees with JSON.parse on every text that is one edit from a valid one', () => {
  const valid = '{"é":[1.50,true,{"b":"x\\ny"}],"big":12345678901234567890}';
  const accepts = (parse) => {
    try {
      return parse() !== undefined;
    } catch {
      return false;
    }
  };
  for (let at = 0; at < valid.length; at += 1) {
    for (const piece of ['', ' ', '"', ',', '\\', '0', '}', '\n']) {
      const text = valid.slice(0, at) + piece + valid.slice(at + 1);
      if (accepts(() => JSON.parse(text))) expect(parseArguments(text).text).toBe(text);
      else expect(() => parseArguments(text)).toThrow(/line \d, column \d+/);
    }
  }
});

it('names the bad lines of a batch, and says how to convert an array', () => {
  expect(() => parseArgumentLines('{}\n\n{"a"}\n7\n')).toThrow(/line 3, column 5.*line 4: .*No job was submitted/s);
  expect(() => parseArgumentLines('[\n{},\n{}\n]')).toThrow("jq -c '.[]'");
});

it('reads UTF-8 as Windows saves it, and refuses other encodings and NUL bytes', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'rh-jsonl-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const read = async (bytes) => {
    writeFileSync(join(dir, 'a'), bytes);
    return parseArgumentLines(await readInput(join(dir, 'a'))).map(({ line, args }) => `${line} ${args.text}`);
  };
  const text = '{}\r\n\r\n{"a":"é"}';
  const marked = (encoding) => Buffer.from(`\ufeff${text}`, encoding);
  expect(await read(marked('utf8'))).toEqual(['1 {}', '3 {"a":"é"}']);
  expect(await readInput(join(dir, 'a'))).toBe(text);
  for (const bytes of [marked('utf16le'), marked('utf16le').swap16(), Buffer.from(text, 'latin1')])
    await expect(read(bytes)).rejects.toThrow('it is not UTF-8; save it as UTF-8');
  await expect(read('a.wav\0b.wav\0')).rejects.toThrow(/not UTF-8.*-print0/);
});

it('suggests the nearest task', () => {
  const names = ['acme.stt.v1', 'transcribe'];
  expect(adviceFor('trancsribe', names)).toBe('did you mean transcribe?');
  expect(adviceFor('stt', names)).toBe('did you mean acme.stt.v1?');
  expect(adviceFor('zip', names)).toBe('this host has: acme.stt.v1, transcribe');
});

it('translates the names of crontab, and names a bad field', () => {
  expect(numericCron('*/15  09 * JAN,dec sat-sun')).toBe('*/15 9 * 1,12 6-7');
  expect(numericCron('@weekly')).toBe('0 0 * * 0');
  expect(() => numericCron('3 30 * * *')).toThrow('the hour must be from 0 to 23, not "30"');
});

it('gives steps and ranges their crontab meaning, or refuses them', () => {
  expect(numericCron('5/15 0/6,1 */2 feb/3 *')).toBe('5-59/15 0-23/6,1 */2 2-12/3 *');
  expect(numericCron('0 3 */1 * mon')).toBe('0 3 * * 1');
  expect(numericCron('0 3 1-31/2 * 1')).toBe('0 3 1-31/2 * 1');
  expect(numericCron('0 3 * * sun-sun')).toBe('0 3 * * 0-0');
  for (const part of ['*/0', '?', '5-', '*/x'])
    expect(() => numericCron(`0 1,${part} * * *`)).toThrow(`hour "${part}"`);
  expect(() => numericCron('0 3 */2 * 1')).toThrow('both the day */2 and the weekday 1');
  expect(() => numericCron('0 3 1-7 * */2')).toThrow('both the day 1-7 and the weekday */2');
  expect(() => numericCron('0 22-2 * * *')).toThrow('the hour range 22-2 runs backwards; write 22-23,0-2');
  expect(() => numericCron('0 22-2/2 * * *')).toThrow('runs backwards; list its values');
});

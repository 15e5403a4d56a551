/** The files of a job's output, from the writer to the reader. */
import { appendFileSync, mkdtempSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { OutputReader, readOutput } from './reader.js';
import { OutputWriter } from './writer.js';

const jobId = 'a'.repeat(32);
let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-output-'));
});
afterEach(() => rmSync(dir, { recursive: true }));

const writer = (source = {}, limits = {}) =>
  new OutputWriter(
    dir,
    { jobId, executionId: 'first', attempt: 1, ...source },
    { maxOutputBytes: 160, hostReserveBytes: 0, ...limits },
  );
const files = () => readdirSync(join(dir, jobId)).map((name) => join(dir, jobId, name));
const say = (to, text, offset?) => to.write('stdout', Buffer.from(text), offset);

/** Standard output as text, and everything else in angle brackets. */
function shown(parts = readOutput(dir, jobId)) {
  const texts = [...parts].map((part) => {
    if (part.kind === 'bytes') return part.stream === 'stdout' ? part.bytes : `<${part.bytes}>`;
    return part.kind === 'run' ? `<attempt ${part.attempt}>` : `<${part.reason}${part.bytes ? ` ${part.bytes}` : ''}>`;
  });
  return texts.join('');
}

test('makes private files, and none before the first byte', () => {
  const output = writer();
  say(output, '');
  expect(readdirSync(dir)).toEqual([]);
  say(output, 'a');
  output.write('stderr', Buffer.from('b'));
  say(output, 'c');
  expect(shown()).toBe('<attempt 1>a<b>c');
  expect([join(dir, jobId), ...files()].map((path) => statSync(path).mode & 0o777)).toEqual([0o700, 0o600]);
});

test("keeps a step's standard output up to its own limit, in place of an earlier run's", () => {
  const limits = { maxValueBytes: 1_600 };
  say(writer({}, limits), 'x'.repeat(1_000));
  const output = writer({ executionId: 'second' }, limits);
  say(output, 'a'.repeat(1_600));
  output.write('stderr', Buffer.alloc(5_000));
  expect([shown().includes('a'.repeat(1_600)), output.problem]).toEqual([true, undefined]);
  expect(files().reduce((sum, path) => sum + statSync(path).size, 0)).toBeLessThan(2_000);
  say(output, 'a');
  expect(output.problem).toContain('max_step_output_bytes');
});

test('begins with the last lines, across pieces and streams, and goes on from there', () => {
  const output = writer();
  const tail = (lines) => {
    const reader = new OutputReader(dir, jobId, 0);
    reader.skipToLastLines(lines);
    return reader;
  };
  const early = tail(1);
  for (let line = 100; line < 200; line++) say(output, `${line}\n`);
  output.write('stderr', Buffer.from('e\n'));
  const readers = [0, 1, 7, 1_000].map(tail);
  say(output, 'new');
  const whole = shown();
  expect([...readers, early, tail(2)].map((reader) => shown(reader.read()))).toEqual([
    '<attempt 1>new',
    '<attempt 1><e\n>new',
    '<attempt 1>194\n195\n196\n197\n198\n199\n<e\n>new',
    whole,
    whole,
    '<attempt 1><e\n>new',
  ]);
  for (const reader of [...readers, early]) reader.close();
});

test('keeps everything up to the limit, and head and tail beyond it', () => {
  const output = writer();
  say(output, 'h'.repeat(40) + 'm'.repeat(120));
  expect(shown()).toBe(`<attempt 1>${'h'.repeat(40)}${'m'.repeat(120)}`);
  say(output, 'm'.repeat(1000) + 't'.repeat(120));
  expect(shown()).toBe(`<attempt 1>${'h'.repeat(40)}<limit 1120>${'t'.repeat(120)}`);
});

test.each([1, 2])('a live reader gets each byte at its offset, or a gap instead (seed %i)', (seed) => {
  const random = (below) => {
    seed = (seed * 48271) % 2147483647;
    return seed % below;
  };
  const output = writer({}, { maxOutputBytes: 3001 });
  const reader = new OutputReader(dir, jobId, 1);
  const written = [];
  let [at, gaps] = [0, 0];
  const check = (part) => {
    if (part.kind === 'gap') [at, gaps] = [at + part.bytes, gaps + 1];
    if (part.kind !== 'bytes') return;
    expect([...part.bytes].map((byte) => part.stream + byte)).toEqual(written.slice(at, at + part.bytes.length));
    at += part.bytes.length;
  };
  let parts = reader.read();
  for (let step = 0; step < 200; step++) {
    const stream = random(3) === 0 ? 'stderr' : 'stdout';
    const bytes = Buffer.from(Array.from({ length: random(random(20) === 0 ? 4000 : 60) }, () => random(256)));
    written.push(...[...bytes].map((byte) => stream + byte));
    output.write(stream, bytes);
    const { done, value } = parts.next();
    if (done) parts = reader.read();
    else check(value);
  }
  for (const part of [...parts, ...reader.read()]) check(part);
  reader.close();
  expect([at, gaps > 0]).toEqual([written.length, true]);
});

test('a new writer continues an execution after a torn record, and skips what is sent again', () => {
  say(writer(), 'abcdef');
  truncateSync(files()[0], 4 + 3);
  const next = writer();
  say(next, 'abcdef', 0);
  say(next, 'def', 3);
  say(next, 'z', 25);
  expect(shown()).toBe('<attempt 1>abcdef<dropped>z');
});

test('runs share the limit of their job, and a reader chooses where to begin', () => {
  say(writer(), 'x'.repeat(140) + 'y'.repeat(20));
  say(writer({ executionId: 'second', attempt: 2 }), 'z'.repeat(140));
  const from = (attempt?) => {
    const reader = new OutputReader(dir, jobId, attempt);
    const text = shown(reader.read());
    reader.close();
    return text;
  };
  expect(from(2)).toBe(`<attempt 2>${'z'.repeat(140)}`);
  expect(from(3)).toBe('');
  // The pieces of an earlier run count with their headers.
  expect(from()).toBe(`<attempt 1><limit>${'y'.repeat(10)}${from(2)}`);
});

test('leaves the reserve of the disk alone, says so once, and goes on when there is space', () => {
  const limits = { maxOutputBytes: 160, hostReserveBytes: Number.MAX_SAFE_INTEGER };
  const output = new OutputWriter(dir, { jobId, executionId: 'e', attempt: 1 }, limits);
  say(output, 'lost');
  say(output, 'lost too');
  expect([shown(), output.problem]).toEqual(['<attempt 1><full>', `the disk of ${dir} is full`]);
  limits.hostReserveBytes = 0;
  say(output, 'kept');
  expect(shown()).toBe('<attempt 1><full>kept');
});

test('zeros after a power cut are a gap', () => {
  say(writer(), 'a');
  appendFileSync(files()[0], Buffer.alloc(100));
  expect(shown()).toBe('<attempt 1>a<failed>');
});

test('only a job id can name a folder of output', () => {
  const output = writer({ jobId: 'x/../y' });
  say(output, 'a');
  expect([readdirSync(dir), output.problem]).toEqual([[], expect.stringContaining('job id')]);
});

test('shows a retry whose earlier output was removed while it waited', () => {
  say(writer(), 'old');
  const reader = new OutputReader(dir, jobId, 2);
  rmSync(join(dir, jobId), { recursive: true });
  say(writer({ executionId: 'second', attempt: 2 }), 'new');
  expect(shown(reader.read())).toBe('<attempt 2>new');
  reader.close();
});

test.each([1, 2])('shows the next attempt if the output of the %i that it has read was removed', (attempts) => {
  for (let attempt = 1; attempt <= attempts; attempt++) say(writer({ executionId: `run-${attempt}`, attempt }), 'old');
  const reader = new OutputReader(dir, jobId);
  expect(shown(reader.read())).toContain(`<attempt ${attempts}>old`);
  rmSync(join(dir, jobId), { recursive: true });
  say(writer({ executionId: 'last', attempt: 3 }), 'more than one piece');
  expect(shown(reader.read())).toBe('<attempt 3>more than one piece');
  reader.close();
});

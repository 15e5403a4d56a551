/** Pages of a job's output, over real files. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { OutputWriter } from '@reelhost/daemon/output/writer';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { outputReply } from './output-pages.js';

const jobId = 'a'.repeat(32);
const SMALLEST = 2_048;
let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-pages-'));
});
afterEach(() => rmSync(dir, { recursive: true }));

const writer = (attempt = 1, maxOutputBytes = 1_000_000) =>
  new OutputWriter(dir, { jobId, executionId: `run-${attempt}`, attempt }, { maxOutputBytes, hostReserveBytes: 0 });
const say = (to, text, offset?) => to.write('stdout', Buffer.from(text), offset);
const read = { kind: 'readOutput', to: 1, requestId: 'r', jobId, isOver: true, isStep: false, wasNotKept: false };
const page = (cursor, more = {}, space = SMALLEST) => JSON.parse(outputReply(dir, { ...read, cursor, ...more }, space));

/** Standard output as it is, standard error in capitals, and other parts in angle brackets. */
function shown({ parts }) {
  const texts = parts.map(({ kind, stream, data, attempt, reason, bytes }) => {
    if (kind === 'bytes') return stream === 'stdout' ? atob(data) : atob(data).toUpperCase();
    return kind === 'run' ? `<attempt ${attempt}>` : `<${reason}${bytes ? ` ${bytes}` : ''}>`;
  });
  return texts.join('');
}

function rest(cursor = '', space = SMALLEST) {
  let text = '';
  while (cursor !== null) {
    const reply = page(cursor, {}, space);
    expect(JSON.stringify(reply.parts).length).toBeLessThanOrEqual(space);
    text += shown(reply);
    cursor = reply.next_cursor;
  }
  return text;
}

test.each([1, 2, 3, 4, 5, 6])('pages that are read between writes give each byte once, with seed %i', (seed) => {
  const random = (below: number) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % below;
  };
  let [written, seen, cursor] = ['', '', ''];
  for (const attempt of [1, 2, 3]) {
    const output = writer(attempt, 160_000);
    written += `<attempt ${attempt}>`;
    for (let n = 0; n < 60; n++) {
      const text = `line ${n};`.repeat(1 + random(random(4) === 0 ? 300 : 3));
      const stream = random(2) === 0 ? 'stdout' : 'stderr';
      output.write(stream, Buffer.from(text));
      written += stream === 'stdout' ? text : text.toUpperCase();
      if (random(3) > 0) continue;
      const reply = page(cursor, { isOver: false }, SMALLEST + random(3_000));
      seen += shown(reply);
      cursor = reply.next_cursor;
    }
  }
  expect(seen + rest(cursor)).toBe(written);
  expect(rest('', 1_048_576)).toBe(written);
});

test('a reader whose piece is evicted learns how many bytes it has missed', () => {
  const output = writer(1, 160);
  say(output, 'a'.repeat(45));
  const first = page('', { isOver: false });
  say(output, 'b'.repeat(195));
  expect(shown(first) + rest(first.next_cursor)).toBe(`<attempt 1>${'a'.repeat(45)}<limit 75>${'b'.repeat(120)}`);
});

test("a reader learns of the loss of an earlier run's end", () => {
  const output = writer(1, 160);
  say(output, 'a');
  const first = page('', { isOver: false });
  say(output, 'lost');
  say(writer(2, 160), 'b'.repeat(160));
  expect(shown(first) + rest(first.next_cursor)).toBe(`<attempt 1>a<limit><attempt 2>${'b'.repeat(160)}`);
});

test('a gap is named once, although a page ends with it', () => {
  const output = writer();
  say(output, 'a');
  say(output, '', 0);
  say(output, 'x'.repeat(2_000), 9);
  expect(rest()).toBe(`<attempt 1>a<dropped>${'x'.repeat(2_000)}`);
});

test('after all output was removed, a reader gets the next run and then the gap', () => {
  say(writer(), 'a');
  const first = page('', { isOver: false });
  rmSync(join(dir, jobId), { recursive: true });
  writeFileSync(join(dir, `${jobId}.removed`), '');
  say(writer(2), 'b');
  expect(rest(first.next_cursor)).toBe('<attempt 2>b<removed>');
});

test('a job without output has a gap only if its outcome says that the output was not kept', () => {
  expect(page('')).toMatchObject({ parts: [], next_cursor: null });
  expect(page('', { isOver: false })).toMatchObject({ parts: [], next_cursor: '' });
  expect(shown(page('', { wasNotKept: true }))).toBe('<failed>');
});

test('without space, the page is empty and is not the last', () => {
  say(writer(), 'a');
  expect(page('', {}, -5)).toMatchObject({ parts: [], next_cursor: '' });
});

test('a wrong cursor and an unreadable folder are errors', () => {
  for (const cursor of ['12', '../x/0/0/0/0/0']) expect(page(cursor).error.code).toBe('invalid_request');
  writeFileSync(join(dir, jobId), '');
  expect(page('').error).toMatchObject({ code: 'output_rejected', reason: 'unreadable' });
});

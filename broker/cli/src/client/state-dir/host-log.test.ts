/** The log in the state directory: bounded, private, and complete for those who follow it. */
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { HostLog, readHostLog } from './host-log.js';

const LIMITS = { pieceBytes: 2_000, pieces: 3 };
let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-log-'));
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

const files = (): string[] => readdirSync(join(dir, 'up.logs')).sort();
const line = (number: number): string => JSON.stringify({ level: 30, event: 'test', number, more: 'ä'.repeat(40) });
async function all(): Promise<(string | null)[]> {
  const lines = [];
  for await (const each of readHostLog(dir)) lines.push(each);
  return lines;
}

it('keeps the last pieces only, for its owner only, and goes on after a restart', async () => {
  const log = new HostLog(dir, LIMITS);
  for (let number = 0; number < 100; number++) log.write(line(number));
  log.close();
  const before = files();
  expect(before).toHaveLength(3);
  const again = new HostLog(dir, LIMITS);
  again.write(line(100));
  again.close();
  expect(files()).toEqual(before);
  const kept = await all();
  expect(kept.slice(-30)).toEqual(Array.from({ length: 30 }, (_, at) => line(71 + at)));
  for (const name of files()) {
    const { mode, size } = statSync(join(dir, 'up.logs', name));
    expect(mode & 0o777).toBe(0o600);
    expect(size).toBeLessThan(LIMITS.pieceBytes + 200);
  }
});

it('gives a following reader every line while the log rotates', async () => {
  const log = new HostLog(dir, LIMITS);
  const end = new AbortController();
  const seen: string[] = [];
  let written = 0;
  log.write(line(written++));
  for await (const each of readHostLog(dir, end.signal)) {
    // Whenever the reader has everything, two more pieces follow at once.
    if (each !== null) seen.push(each);
    else if (written > 200) end.abort();
    else for (let more = 0; more < 35; more++) log.write(line(written++));
  }
  log.close();
  expect(files()[0]).not.toBe('000001.jsonl');
  expect(seen).toEqual(Array.from({ length: written }, (_, at) => line(at)));
});

it('stores neither secrets nor terminal control characters', async () => {
  const log = new HostLog(dir);
  log.write(JSON.stringify({ msg: 'GET https://store.example/a.mp4?X-Amz-Signature=abcdef \u009b2J' }));
  log.close();
  expect(await all()).toEqual([expect.stringContaining('https://store.example/a.mp4?[redacted]')]);
  expect((await all()).join()).not.toMatch(/abcdef|\u009b/);
});

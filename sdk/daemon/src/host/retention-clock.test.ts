import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { RetentionClock } from './retention-clock.js';

const [START, HOUR] = [1_700_000_000_000, 3_600_000];

test('a running clock keeps time without writing, and a restart with a wrong clock is still held back', () => {
  const folder = mkdtempSync(join(tmpdir(), 'clock-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'broker.clock');
  const clock = new RetentionClock(file);
  clock.now(START);
  const written = readFileSync(file, 'utf8');
  for (let now = START + HOUR; now <= START + 48 * HOUR; now += HOUR / 2) expect(clock.now(now)).toBe(now);
  expect(readFileSync(file, 'utf8')).toBe(written);

  const wrong = new RetentionClock(file);
  expect(wrong.now(START + 9_000 * HOUR)).toBeLessThan(START + 48 * HOUR);
  wrong.now(START + 49 * HOUR);
  expect(new RetentionClock(file).now(START + 50 * HOUR)).toBe(START + 50 * HOUR);
});

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readHostFile } from '@reelhost/daemon/host/host-files';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { LEAVE_NOTE, writePause } from './work-gate.js';

const HOUR_MS = 3_600_000;
const PLAIN = { isOpen: false, code: 'owner', note: null, until: null, holdsRunning: false };
let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-pause-'));
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

const stored = (): object => ({ ...JSON.parse(readHostFile(dir, 'bridgeControl')), requestedAt: undefined });

it('a pause replaces the one in force', () => {
  writePause(dir, { now: true, note: 'editing', forMs: HOUR_MS });
  writePause(dir, {});
  expect(readGate(dir)).toEqual(PLAIN);
});

it('a pause that inherits keeps the end and the note that it does not name', () => {
  writePause(dir, { now: true, note: 'editing', forMs: HOUR_MS });
  const first = stored();
  const { until } = readGate(dir);
  writePause(dir, { inherits: true, now: true });
  expect(stored()).toEqual(first);
  writePause(dir, { inherits: true, note: 'gaming' });
  expect(readGate(dir)).toEqual({ ...PLAIN, note: 'gaming', until });
  writePause(dir, { inherits: true, forMs: 2 * HOUR_MS });
  expect(readGate(dir).note).toBe('gaming');
  expect(Date.parse(readGate(dir).until ?? '') - Date.parse(until ?? '')).toBeGreaterThanOrEqual(HOUR_MS);
});

it.each([
  ['that has run out', [{ now: true, note: 'editing', forMs: 0 }]],
  ['that was resumed', [{ now: true, note: 'editing', forMs: HOUR_MS }, null]],
  ['of `leave`', [{ note: LEAVE_NOTE, forMs: HOUR_MS }]],
])('a pause inherits nothing from one %s', (_, earlier) => {
  for (const change of earlier) writePause(dir, change);
  writePause(dir, { inherits: true });
  expect(readGate(dir)).toEqual(PLAIN);
});

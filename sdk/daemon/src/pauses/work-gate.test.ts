import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { GuestStatusFile } from '../host/host-files.js';
import { processMark } from '../platform/processes.js';
import { isPausedNow, OPEN_GATE, readGate, readPause, watchGate, watchGateFiles } from './work-gate.js';

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-gate-'));
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

const pause = (more: object): string => JSON.stringify({ schema: 'reelhost.bridge-control/1', ...more });
const guest = (pid: number, running_work: string): Partial<GuestStatusFile> => ({
  schema: 'reelhost.guest-status/1',
  pid,
  closed: { code: 'on_battery', reason: 'this host is on battery', until: null },
  rules: { running_work } as GuestStatusFile['rules'],
});
const write = (name: string, text: string): void => writeFileSync(join(dir, name), text);

it('a pause has a note and an end; any other content is refused', () => {
  expect(readPause(pause({ paused: true, note: 'gaming' }), 0)).toEqual({
    isOpen: false,
    code: 'owner',
    note: 'gaming',
    until: null,
    holdsRunning: false,
  });
  const over = pause({ paused: true, until: '2026-07-01T00:00:00Z' });
  expect(readPause(over, Date.UTC(2026, 6, 1))).toEqual(OPEN_GATE);
  expect(readPause(pause({ paused: false }), 0)).toEqual(OPEN_GATE);
  for (const bad of ['', '{', '[]', 'null', '{"paused":"yes"}', '{}']) expect(readPause(bad, 0)).toBeNull();
});

it('only a pause with `now` stops running work at the request of the owner', () => {
  const cases = [{ now: true }, {}, { now: 'yes' }, { now: true, paused: false }];
  const answers = cases.map((more) => {
    write('bridge.control.json', pause({ paused: true, ...more }));
    return isPausedNow(readGate(dir));
  });
  expect(answers).toEqual([true, false, false, false]);
  write('guest.status.json', JSON.stringify(guest(process.pid, 'pause')));
  expect(isPausedNow(readGate(dir))).toBe(false);
});

it('guest rules apply only while their process lives, and a pause of the owner takes precedence', () => {
  expect(readGate(dir)).toEqual(OPEN_GATE);
  write('guest.status.json', JSON.stringify(guest(process.pid, 'pause')));
  expect(readGate(dir)).toMatchObject({ isOpen: false, code: 'on_battery', holdsRunning: true });
  write('bridge.control.json', pause({ paused: true }));
  expect(readGate(dir)).toMatchObject({ isOpen: false, code: 'owner', holdsRunning: true });
  write('bridge.control.json', pause({ paused: false }));
  write('guest.status.json', JSON.stringify(guest(0x7ffffffe, 'finish')));
  expect(readGate(dir)).toEqual(OPEN_GATE);
});

it.each([
  // The owner, `running_work`; then whether running work is held, and whether a gateway's job is handed back.
  [{ paused: true }, 'pause', true, false],
  [{ paused: true }, 'finish', false, false],
  [{ paused: true, now: true }, 'pause', true, true],
  [{ paused: true, now: true }, 'finish', true, true],
  [{ paused: false }, 'pause', true, false],
  [{ paused: false }, 'finish', false, false],
])('%j and a rule with %s are combined, and a stopping host suspends nothing', (owner, runningWork, holds, isNow) => {
  const seen = () => [readGate(dir).isOpen, readGate(dir).holdsRunning, isPausedNow(readGate(dir))];
  const up = { pid: process.pid, mark: processMark(process.pid), stopping: true };
  write('bridge.control.json', pause(owner));
  write('guest.status.json', JSON.stringify(guest(process.pid, runningWork)));
  for (const notStopping of [{ stopping: false }, { mark: 'of an earlier process' }, { pid: 0x7ffffffe }]) {
    write('up.status.json', JSON.stringify({ ...up, ...notStopping }));
    expect(seen()).toEqual([false, holds, isNow]);
  }
  for (const mark of [up.mark, null]) {
    write('up.status.json', JSON.stringify({ ...up, mark }));
    expect(seen()).toEqual([false, false, false]);
  }
});

it('a watch follows each change, and an unreadable version changes nothing', async () => {
  write('bridge.control.json', pause({ paused: true }));
  const changes: boolean[] = [];
  const onBad = vi.fn();
  const watch = watchGate(
    () => dir,
    ({ isOpen }) => changes.push(isOpen),
    onBad,
  );
  expect(watch.current().isOpen).toBe(false);
  write('bridge.control.json', '{ half');
  await vi.waitFor(() => expect(onBad).toHaveBeenCalledTimes(1), 30_000);
  expect(watch.current().isOpen).toBe(false);
  write('bridge.control.json', pause({ paused: false }));
  await vi.waitFor(() => expect(changes).toEqual([false, true]), 30_000);
  watch.close();
});

it('a watch notices a folder that appears or is replaced, a write among others, and the end of a pause', async () => {
  rmSync(dir, { recursive: true });
  const watch = watchGate(
    () => dir,
    () => undefined,
  );
  const shows = (note: string | null) => vi.waitFor(() => expect(watch.current().note).toBe(note), 30_000);
  for (const note of ['new folder', 'replaced folder']) {
    rmSync(dir, { recursive: true, force: true });
    mkdirSync(dir);
    write('broker.sqlite-wal', note);
    write('bridge.control.json', pause({ paused: true, note }));
    await shows(note);
  }
  write('bridge.control.json', pause({ paused: true, until: new Date(Date.now() + 600).toISOString() }));
  await vi.waitFor(() => expect(watch.current().isOpen).toBe(true), 30_000);
  watch.close();
});

it.runIf(requires('linux'))('a watch reads nothing while no file changes', async () => {
  const read = vi.fn(() => OPEN_GATE);
  const close = watchGateFiles(() => dir, read);
  await wait(700);
  close();
  expect(read).toHaveBeenCalledTimes(1);
});

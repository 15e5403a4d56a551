/** What counts towards the limit for the output of all jobs, and what is evicted. */
import { existsSync, mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { REMOVED } from '@reelhost/daemon/output/pieces';
import { Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, test, vi } from 'vitest';
import { OutputStore } from './output-store.js';

const scope = new Scope();
afterEach(() => {
  vi.restoreAllMocks();
  return scope.close();
});

const UNIT = 102_400;
const [A, B, C] = ['a', 'b', 'c'].map((letter) => letter.repeat(32));

/** A store with room for `units` and a half. */
async function storeOf(units: number, needed: string[] = []) {
  // Otherwise the store pauses between listings.
  vi.spyOn(performance, 'now').mockReturnValue(1);
  const dir = await scope.tempDir('output');
  const [running, forgotten] = [new Map<string, string>(), new Set<string>()];
  const limits = { maxOutputBytes: 10 * UNIT, maxOutputTotalBytes: (units + 0.5) * UNIT, hostReserveBytes: 0 };
  const jobs = { running: () => running, isKept: (id) => !forgotten.has(id), isNeeded: (id) => needed.includes(id) };
  const store = new OutputStore(dir, limits, jobs, createLog('broker', 'silent'));
  let second = 0;
  const print = (id: string, count = 1) => {
    mkdirSync(join(dir, id), { recursive: true });
    writeFileSync(join(dir, id, 'piece'), Buffer.alloc(count * UNIT));
    second += 1;
    for (const name of ['piece', '.']) utimesSync(join(dir, id, name), second, second);
    return store.run();
  };
  const forget = (id: string) => {
    forgotten.add(id);
    store.changed(id);
    return store.run();
  };
  return { store, running, print, forget, kept: () => [A, B, C].filter((id) => existsSync(join(dir, id))), dir };
}

test('the output of a forgotten job is removed and no longer counts', async () => {
  const { print, forget, kept } = await storeOf(2);
  await print(A);
  await print(B);
  await forget(A);
  await print(C);
  expect(kept()).toEqual([B, C]);
});

test('the oldest output is evicted, no more than needed, and its marker goes with the job', async () => {
  const { print, forget, dir } = await storeOf(2);
  for (const id of [B, A, C]) await print(id);
  expect(readdirSync(dir).sort()).toEqual([A, B + REMOVED, C]);
  await forget(B);
  expect(readdirSync(dir).sort()).toEqual([A, C]);
});

test('the large output of a step is evicted before older output', async () => {
  const { print, kept } = await storeOf(12);
  await print(A);
  await print(B, 30);
  expect(kept()).toEqual([A]);
});

test('a running job counts once, with its latest size, and outlasts finished ones', async () => {
  const { store, running, print, kept } = await storeOf(3);
  running.set('execution', A);
  await print(A);
  await print(A, 2);
  await print(B);
  await store.run();
  expect(kept()).toEqual([A, B]);
  await print(C);
  expect(kept()).toEqual([A, C]);
});

test('what a job printed just before its end counts', async () => {
  const { running, print, kept } = await storeOf(2);
  await print(A);
  running.set('execution', B);
  await print(B);
  running.clear();
  await print(B, 2);
  expect(kept()).toEqual([B]);
});

test('output that a dependent job needs stays, and the next oldest goes', async () => {
  const { print, kept } = await storeOf(2, [A]);
  for (const id of [A, B, C]) await print(id);
  expect(kept()).toEqual([A, C]);
});

test('needed output above the limit is evicted once its dependents have succeeded', async () => {
  const needed = [A, B, C];
  const { store, print, kept } = await storeOf(1, needed);
  for (const id of [A, B, C]) await print(id);
  expect(kept()).toEqual([A, B, C]);
  needed.length = 0;
  await store.run();
  expect(kept()).toEqual([C]);
});

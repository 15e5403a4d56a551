import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { dir } from '../../../tests/host.js';
import { type Memo, WatchMemory } from './memory.js';

const path = (): string => join(dir, 'state.jsonl');
const open = (retries = false): WatchMemory => new WatchMemory(path(), retries);
const record = (name: string, state: Memo['state']): Memo => ({ name, identity: name, state, attempt: 0, results: [] });

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

it.each([true, false])('a single watch reads its state once, with --retry: %s', (retries) => {
  const names = ['a', 'März', 'c'];
  open().addAll(names.map((name) => record(name, 'failed')));
  const read = vi.spyOn(fs, 'readFileSync');
  syncBuiltinESMExports();
  const memory = open(retries);
  for (const name of names) {
    expect(memory.readStored(name)).toMatchObject(retries ? { state: 'again', attempt: 1 } : { state: 'failed' });
    memory.add(record(name, 'done'));
    memory.move({ gone: [name] });
    expect(memory.readStored(name)).toEqual(record(name, 'done'));
  }
  expect(read.mock.calls.filter(([file]) => file === path())).toHaveLength(1);
});

it("two watches see each other's records, also after writing their own", () => {
  const [first, second] = [open(), open()];
  first.add(record('a', 'done'));
  second.add(record('b', 'done'));
  expect([second.readStored('a'), first.readStored('b')]).toEqual([record('a', 'done'), record('b', 'done')]);
});

it('a watch sees that another with --retry has replaced the state with one of equal size', () => {
  const memory = open();
  memory.add(record('a', 'failed'));
  const { size } = fs.statSync(path());
  open(true);
  expect(fs.statSync(path()).size).toBe(size);
  memory.add(record('b', 'done'));
  expect(memory.readStored('a')).toMatchObject({ state: 'again', attempt: 1 });
});

it('a watch sees a record that another has added during its own write', () => {
  const [first, second] = [open(), open()];
  const append = fs.appendFileSync;
  vi.spyOn(fs, 'appendFileSync').mockImplementationOnce((...args) => {
    append(...args);
    second.add(record('b', 'done'));
  });
  syncBuiltinESMExports();
  first.add(record('a', 'done'));
  expect(first.readStored('b')).toEqual(record('b', 'done'));
});

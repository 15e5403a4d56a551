import { appendFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { dir, PACKAGE } from '../../../tests/host.js';
import { commandKey, digest, identityOf } from './identity.js';
import { WatchMemory } from './memory.js';

it('finds and reads the state that release fe6ac77 wrote, and adds the version', () => {
  cpSync(join(PACKAGE, 'tests/releases/fe6ac77/watched'), dir, { recursive: true });
  // The watch that wrote it, and its file as `stat` showed it.
  const command = commandKey('/tmp/watch-state/in', '/tmp/watch-state/out', 'audio');
  const done = { name: 'März.mp3', mark: '16660:1798171899863679318', inode: '10895628' };
  const file = join(dir, `${digest(command)}.jsonl`);
  const old = readFileSync(file, 'utf8');

  expect(new WatchMemory(file, false).failedEarlier('broken.avi')).toBe(true);
  expect(readFileSync(file, 'utf8')).toBe(`${old}\n{"version":1}`);
  for (const retries of [true, false]) {
    const memory = new WatchMemory(file, retries);
    const results = ['41102:1798171910219729637'];
    expect(memory.of(done.name)).toMatchObject({ state: 'done', identity: identityOf(command, done, false), results });
    expect(memory.of('broken.avi')).toMatchObject({ state: 'again', attempt: 1 });
    expect(readFileSync(file, 'utf8').match(/"version":1/g)).toHaveLength(1);
  }
});

it('refuses the state of a newer release and leaves it unchanged', () => {
  const file = join(dir, 'state.jsonl');
  writeFileSync(file, '{"version":2}\n{"files":[]}');
  expect(() => new WatchMemory(file, true)).toThrow('upgrade reelhost');
  expect(readFileSync(file, 'utf8')).toBe('{"version":2}\n{"files":[]}');
});

it('a line that a crash cut short does not take the next one with it', () => {
  const file = join(dir, 'state.jsonl');
  const done = (name: string) => ({ name, identity: name, state: 'done', attempt: 0, results: [] }) as const;
  new WatchMemory(file, false).add(done('a'));
  appendFileSync(file, '\n{"name":"cut');
  new WatchMemory(file, false).add(done('b'));
  expect(new WatchMemory(file, false).names()).toEqual(['b', 'a']);
});

it('knows which files have gone, also after it has dropped old lines', () => {
  const file = join(dir, 'state.jsonl');
  const memory = new WatchMemory(file, false);
  memory.move({ gone: ['a', 'b'] });
  memory.move({ back: ['b'] });
  expect(['a', 'b', 'a'].map((name) => new WatchMemory(file, false).hasGone(name))).toEqual([true, false, true]);
  expect(readFileSync(file, 'utf8')).not.toContain('back');
});

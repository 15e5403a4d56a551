import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { ProbeMemory } from './probe-memory.js';

let folder: string;
let program: string;
let asked: number;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'rh-memory-'));
  mkdirSync(join(folder, 'scratch'));
  program = join(folder, 'program');
  writeFileSync(program, '\x7fELF, version 1');
  asked = 0;
});
afterEach(() => rmSync(folder, { recursive: true }));

/** Asks as one start of the executor does. `answer` undefined is a failure. */
async function start(answer: string | undefined): Promise<string | undefined> {
  const memory = new ProbeMemory(join(folder, 'scratch'));
  const found = await memory.recall('version', [program], async () => {
    asked += 1;
    return answer;
  });
  memory.save();
  return found;
}

it.runIf(requires('linux'))('caches an answer until its program changes, and never caches a failure', async () => {
  expect([await start(undefined), await start('1'), await start('other'), asked]).toEqual([undefined, '1', '1', 2]);
  writeFileSync(program, '\x7fELF, version 22');
  expect([await start('2'), await start('other'), asked]).toEqual(['2', '2', 3]);
});

it('caches nothing about a script, or where other users could write the cache', async () => {
  chmodSync(folder, 0o755);
  expect([await start('1'), await start('2')]).toEqual(['1', '2']);
  chmodSync(folder, 0o700);
  writeFileSync(program, '#!/bin/sh');
  expect([await start('3'), await start('4'), asked]).toEqual(['3', '4', 4]);
});

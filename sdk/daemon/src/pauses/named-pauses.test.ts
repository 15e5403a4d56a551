import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { readNamedPauses, writeNamedPause } from './named-pauses.js';

const QUEUE = { kind: 'queue', name: 'cnn' } as const;
const MODULE = new URL('../../dist/pauses/named-pauses.js', import.meta.url);

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-named-'));
  writeNamedPause(dir, QUEUE, () => ({}));
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

/** Runs a program that has the module as `pauses`, and may have 64 open files. */
async function run(program: string) {
  const text = `import * as fs from 'node:fs'; import * as pauses from '${MODULE}'; const dir = process.argv[1]; ${program}`;
  const node = [process.execPath, '--input-type=module', '-e', text, dir];
  return (await promisify(execFile)('sh', ['-c', 'ulimit -n 64; exec "$@"', 'sh', ...node])).stdout;
}

it('a pause never seems to be over while other commands replace it', async () => {
  // Files that are read first widen the gap between the listing and the read of the pause.
  for (let at = 0; at < 200; at++) writeFileSync(join(dir, `named-pause.-${at}.json`), 'invalid');
  const read = run(`let misses = 0;
    while (!fs.existsSync(dir + '/end')) if (pauses.readNamedPauses(dir).length !== 1) misses++;
    console.log(misses);`);
  await run(
    `for (let at = 0; at < 30; at++) pauses.writeNamedPause(dir, ${JSON.stringify(QUEUE)}, () => ({}));`,
  ).finally(() => writeFileSync(join(dir, 'end'), ''));
  expect(await read).toBe('0\n');
});

it('a read that fails keeps the known pauses, and a missing directory has none', async () => {
  const seen = await run(`const known = pauses.readNamedPauses(dir);
    const { stdout } = process;
    try { for (;;) fs.openSync(dir); } catch {}
    stdout.write(JSON.stringify(pauses.readNamedPauses(dir, known)));`);
  expect(JSON.parse(seen)).toMatchObject([QUEUE]);
  expect(readNamedPauses(join(dir, 'missing'), JSON.parse(seen))).toEqual([]);
});

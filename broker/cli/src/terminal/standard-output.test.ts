import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { dir, PACKAGE, REELHOST } from '../../tests/host.js';

const shell = (script: string) =>
  spawnSync('sh', ['-c', script, 'sh', process.execPath, REELHOST], { cwd: dir, encoding: 'utf8' });

it('a file gets what a pipe gets, between the lines of other programs', () => {
  const { stdout } = shell('{ echo a; "$@" --help; echo $?; } > file; "$@" --help');
  expect(readFileSync(join(dir, 'file'), 'utf8')).toBe(`a\n${stdout}0\n`);
});

it('a closed pipe is no error', () => {
  const script = 'mkfifo pipe; true < pipe & exec > pipe; wait; "$@" --help';
  expect(shell(script)).toMatchObject({ status: 0, stderr: '' });
});

it('a command fails if a file takes only a part of its last write', () => {
  const { status, stderr } = shell('ulimit -f 1; "$@" --help > file');
  expect([status, stderr]).toEqual([1, expect.stringContaining('cannot write to standard output: EFBIG')]);
});

it('only one module writes to the descriptor', () => {
  const writer = /stdout\.fd|\bfd: 1\b|(?:write|append)\w*\(\s*(?:1,|'\/dev\/(?:stdout|fd\/1)')/i;
  const writers = readdirSync(join(PACKAGE, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => /(?<!\.test)\.ts$/.test(file))
    .filter((file) => writer.test(readFileSync(join(PACKAGE, 'src', file), 'utf8')));
  expect(writers).toEqual(['terminal/standard-output.ts']);
});

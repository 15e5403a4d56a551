import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ProcessTree } from './process-tree.js';
import { GUARD_SCRIPT } from './shell-guard.js';

const source = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');

test('all SDKs have the same script', () => {
  expect(source('go/guard.sh')).toBe(GUARD_SCRIPT);
  expect(source('python/src/reelhost/guard.py')).toContain(`r"""${GUARD_SCRIPT}"""`);
});

describe.runIf(requires('linux')).each(['sh', 'bash'])('when its input ends, %s', (shell) => {
  // Only its group gives `member` away, and only their environment `daemon`, `step` and `orphan`.
  const script = `env -i /bin/sh -c 'echo member $$; exec /bin/sleep 60' & setsid sh -c 'echo daemon $$; exec sleep 60' & timeout 60 sh -c 'echo step $$; exec sleep 60' & (timeout 60 sh -c 'echo orphan $$; exec sleep 60' &); echo; wait`;
  const isAlive = (pid) => {
    try {
      return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
    } catch {
      return false;
    }
  };

  test.for([
    ['kills the whole tree', 'GROUP\n', true, []],
    ['finds the group of a program that it was not told of', '', true, []],
    ['keeps daemons if asked', 'GROUP GROUP\n', true, ['daemon', 'orphan']],
    ['kills nothing without a marker and a group', '', false, ['daemon', 'member', 'orphan', 'step']],
  ] as const)('%s', async ([, input, hasMarker, survivors]) => {
    const marker = `${crypto.randomUUID()}:`;
    const { PATH } = process.env;
    const program = spawn('sh', ['-c', script], { env: { PATH, REELHOST_OWNER: marker }, detached: true });
    onTestFinished(() => new ProcessTree(program.pid, marker).kill());
    let lines = '';
    while (lines.split('\n').length < 6) lines += (await once(program.stdout, 'data'))[0];
    const pids = [...lines.matchAll(/(\w+) (\d+)/g)].map(([, name, pid]) => ({ name, pid }));
    const guard = spawn(shell, ['-c', GUARD_SCRIPT], { env: { PATH, marker: hasMarker ? marker : '' } });
    guard.stdin.end(input.replaceAll('GROUP', String(program.pid)));
    await once(guard, 'exit');
    const living = () => pids.filter(({ pid }) => isAlive(pid)).map(({ name }) => name);
    await expect.poll(() => living().sort(), { timeout: 20_000 }).toEqual(survivors);
  });
});

import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { FaultyDisk, requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { User } from '../tests/user.js';

const scope = new Scope();
afterEach(() => scope.close());

function newUser() {
  const user = new User('');
  scope.defer('user', () => user.leave());
  return user;
}

it("the service and a queued command find fnm's Node after its link has gone", async () => {
  const user = newUser();
  const link = join(user.dir, 'multishell');
  user.write('default/bin/node', '#!/bin/sh\necho the node of fnm\n', 0o700);
  symlinkSync(join(user.dir, 'default'), link);
  Object.assign(user.env, { FNM_MULTISHELL_PATH: link, PATH: `${link}/bin:${user.env.PATH}` });
  expect(await user.ok('service', 'install', '--print')).toContain(`${link}/bin:${user.dir}/default/bin:`);
  const id = await user.ok('submit', '--', 'sh', '-c', 'while [ -e multishell ]; do sleep 0.1; done; env node -v');
  rmSync(link);
  expect(await user.ok('follow', id)).toBe('the node of fnm');
});

it.runIf(requires('faulty-disk'))('submit and run name an exceeded quota', async () => {
  const user = newUser();
  user.write('a.pgm', 'P5\n2 2\n255\nAAAA');
  await user.ok('submit', '--wait', '--', 'true');
  for (const [folder, command] of [
    ['commands', 'submit -- true'],
    ['orders', 'run -- -i a.pgm b.pgm'],
  ]) {
    const dir = join(user.dir, 'home/state', folder);
    rmSync(dir, { recursive: true, force: true });
    const disk = await FaultyDisk.mount(scope, { dir });
    await disk.fail({ call: 'write', lasting: true, error: 'EDQUOT' });
    expect((await user.run(...command.split(' '))).err).toContain('EDQUOT: disk quota exceeded');
  }
});

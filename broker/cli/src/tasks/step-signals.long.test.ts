import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '@reelhost/fixtures/harness';
import { afterAll, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const user = new User('[[task]]\nname = "script"\ncommand = ["sh", "-e", "{file}"]\noutputs = []\nidempotent = true\n');
afterAll(() => user.leave(), 90_000);

it('ends a step with the signal that stops its script, so that it cannot succeed on what a trap leaves', async () => {
  user.write(
    'backup.sh',
    `mkdir -p stage backup; touch stage/a stage/b; echo >>attempts
trap 'rm stage/*; touch go; sleep 2; exit 1' TERM
reelhost submit --no-outputs --step copy -- sh -c 'touch begun; until test -e go; do sleep 0.1; done; cp -r stage/. backup'`,
  );
  const id = await user.ok('submit', 'script', 'backup.sh');
  await until(() => existsSync(join(user.dir, 'begun')), { timeoutMs: 60_000 });
  await user.ok('restart', 'task script', '--now');
  // The next attempt must not depend on how far the trap got.
  await until(() => readFileSync(join(user.dir, 'attempts')).length > 1, { timeoutMs: 60_000 });
  user.write('go', '');
  await user.ok('wait', id);
  expect(readdirSync(join(user.dir, 'backup'))).toEqual(['a', 'b']);
});

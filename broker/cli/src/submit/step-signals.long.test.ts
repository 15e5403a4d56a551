import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '@reelhost/fixtures/harness';
import { afterAll, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const CONFIG = '[[task]]\nname = "script"\ncommand = ["sh", "-e", "{file}"]\noutputs = []\nidempotent = true\n';
const user = new User(CONFIG);
afterAll(() => user.leave(), 90_000);

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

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

it.for(['answers', 'is suspended'])(
  "gives a script's trap time to run if a step is slow to stop and the broker %s",
  async (broker, { onTestFinished }) => {
    const owner = new User(CONFIG);
    onTestFinished(() => owner.leave(), 90_000);
    const has = (name: string) => existsSync(join(owner.dir, name));
    // The pause keeps a trap that starts together with SIGKILL from winning that race.
    owner.write(
      'slow.sh',
      `echo $$ >pid; trap 'sleep 0.2; touch trapped; exit 1' TERM
reelhost submit --no-outputs --step slow -- sh -c 'trap "" TERM; touch begun; until test -e go; do sleep 0.1; done'`,
    );
    // Load can cost the trap its 2 s now and then. A step command that uses them up does so every time.
    for (let round = 0; round < 4 && !has('trapped'); round++) {
      for (const name of ['begun', 'go']) rmSync(join(owner.dir, name), { force: true });
      const id = await owner.ok('submit', 'script', 'slow.sh');
      await until(() => has('begun'), { timeoutMs: 60_000 });
      const script = Number(readFileSync(join(owner.dir, 'pid'), 'utf8'));
      const { up } = JSON.parse((await owner.run('status', '--json')).out);
      const { pid } = up.parts.find(({ name }) => name === 'broker');
      if (broker === 'is suspended') process.kill(pid, 'SIGSTOP');
      const restart = owner.run('restart', 'task script', '--now');
      await until(() => !isAlive(script), { timeoutMs: 60_000 }).finally(() => process.kill(pid, 'SIGCONT'));
      owner.write('go');
      await restart;
      await owner.ok('wait', id);
    }
    expect(has('trapped')).toBe(true);
  },
);

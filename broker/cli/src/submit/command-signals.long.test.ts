/** Which signals reach a queued command. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { runTask } from '@reelhost/sdk/testing';
import { afterAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const user = new User();
afterAll(() => user.leave(), 90_000);
const WAIT = { timeout: 60_000 };
const text = (name) => (existsSync(join(user.dir, name)) ? readFileSync(join(user.dir, name), 'utf8') : '');

describe.runIf(requires('linux'))('a queued command', () => {
  it('belongs to no other job, and neither does the host that it starts', async () => {
    const script = 'echo "owner $REELHOST_OWNER"; until [ -e go ]; do sleep 0.1; done';
    const submit = [join(user.dir, 'bin/reelhost'), 'submit', '--', 'sh', '-c', script];
    const outcome = await runTask(async (_args, { run }) =>
      (await run(submit, { cwd: user.dir, env: user.env })).stdout.toString().trim(),
    );
    user.write('go');
    expect(await user.ok('follow', outcome.result)).toBe('owner');
  });

  it('leaves a host that it has started running when it is cancelled', async ({ onTestFinished }) => {
    const other = new User();
    onTestFinished(() => other.leave(), 90_000);
    const script = 'echo ready > inner; until [ -e finish ]; do sleep 0.1; done; echo finished';
    const inner = ['env', `REELHOST_HOME=${other.env.REELHOST_HOME}`, 'reelhost', 'submit', '--follow', '--'];
    const id = await user.ok('submit', '--', ...inner, 'sh', '-c', script);
    await expect.poll(() => text('inner'), WAIT).toBe('ready\n');
    const host = async () => JSON.parse(await other.ok('status', '--json')).up.pid;
    const before = await host();
    expect(before).toBeGreaterThan(1);
    await user.ok('cancel', id);
    await user.run('wait', id);
    expect(await host()).toBe(before);
  });

  it('gets one SIGTERM and time to save at stop --now', async () => {
    const script =
      'trap "echo TERM >> notes" TERM; echo ready > notes; sleep 60 & wait; sleep 0.3; echo saved >> notes';
    await user.ok('submit', '--', 'sh', '-c', script);
    await expect.poll(() => text('notes'), WAIT).toBe('ready\n');
    await user.ok('stop', '--now', '--wait');
    expect(text('notes')).toBe('ready\nTERM\nsaved\n');
  });
});

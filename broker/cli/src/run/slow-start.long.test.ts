/** Commands on a host whose sandbox is slow to start. The waits are real, so the tests overlap. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isProcessAlive } from '@reelhost/daemon/platform/processes';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';
import { repositoryRoot, requires, until } from '@reelhost/fixtures/harness';
import { describe, expect, type TestContext, test } from 'vitest';
import { User } from '../../tests/user.js';

const ENCODE = 'run --json -- ffmpeg -f lavfi -i sine=d=1 -y sine.wav'.split(' ');
const PROBING = 'waiting for executor ffmpeg: it is still testing ffmpeg and its sandbox';
const WAIT = { timeoutMs: 90_000 };
/** Longer than a command waits for anything else. */
const HELD_MS = 63_000;
/** Makes two minutes pass at once while a call is held, so no earlier or later probe times out on a busy machine. */
const FAST_CLOCK = `
const [later, now] = [setTimeout, performance.now.bind(performance)];
let skippedMs = 0;
performance.now = () => now() + skippedMs;
const isHeld = () => {
  if (!require('fs').existsSync(__dirname + '/hold')) return false;
  try { return process.kill(Number(require('fs').readFileSync(__dirname + '/held', 'utf8')) || NaN, 0); } catch {}
};
globalThis.setTimeout = (run, ms, ...rest) => {
  if (ms !== 120000) return later(run, ms, ...rest);
  const timer = later(() => { if (isHeld()) { skippedMs += ms; run(); } else timer.refresh(); }, 1000);
  return timer;
};`;

/** Its only sandbox is a bubblewrap that fails while `broken` exists, and holds matching calls while `hold` does. */
class SlowUser extends User {
  constructor({ onTestFinished }: TestContext, pattern = '*out.wav') {
    super();
    const hold = `echo $$ >${this.dir}/held; while [ -e ${this.dir}/hold ]; do /bin/sleep 0.5; done`;
    const lines = [`[ -e ${this.dir}/broken ] && exit 1`, `case "$*" in ${pattern}) ${hold};; esac`];
    this.write('slow/bwrap', `#!/bin/sh\n${lines.join('\n')}\nexec ${systemProgram('bwrap')} "$@"\n`, 0o700);
    this.write('slow/setpriv', '#!/bin/sh\n', 0o700);
    this.write('hold');
    Object.assign(this.env, { REELHOST_SANDBOX_PATH: join(this.dir, 'slow') });
    onTestFinished(() => this.leave());
  }

  async up(config: string): Promise<void> {
    this.write('home/config/config.toml', config);
    this.start('up');
    await until(async () => (await this.run('status')).code !== 3, { ...WAIT, everyMs: 1_000 });
  }

  /** The pid of the call that is held. */
  async held(): Promise<number> {
    const file = join(this.dir, 'held');
    const read = (): number => (existsSync(file) ? Number(readFileSync(file, 'utf8')) : 0);
    await until(() => read() > 0, WAIT);
    return read();
  }

  remove(name: string): void {
    rmSync(join(this.dir, name));
  }
}

describe.runIf(requires('bubblewrap')).concurrent('a slow sandbox', () => {
  test('makes run and watch wait, and then confines ffmpeg', async (context) => {
    const user = new SlowUser(context);
    user.write('in/.keep');
    const run = user.start(...ENCODE);
    const watch = user.start(...'watch in --once --out out --preset web-1080p'.split(' '));
    await user.held();
    await Promise.all([run.says(PROBING), watch.says(PROBING), sleep(HELD_MS)]);
    expect((await user.run('status')).out).toContain('still testing ffmpeg');
    user.remove('hold');
    expect(JSON.parse((await run.ended).out)).toMatchObject({ sandbox: 'bubblewrap' });
    expect(readFileSync(join(user.dir, 'sine.wav'), 'latin1')).toMatch(/^RIFF/);
    expect(await watch.ended).toMatchObject({ code: 0 });
  });

  test('makes run wait while a failed sandbox probe is repeated', async (context) => {
    const user = new SlowUser(context);
    user.write('broken');
    await user.up('[[executor]]\nname = "ffmpeg"\nargs = ["--sandbox", "required"]\n');
    expect((await user.run(...ENCODE)).err).toContain('a sandbox is required');
    user.remove('broken');
    const run = user.start(...ENCODE);
    await run.says(PROBING);
    await sleep(HELD_MS - 10_000);
    user.remove('hold');
    expect(JSON.parse((await run.ended).out)).toMatchObject({ sandbox: 'bubblewrap' });
  });

  test("is not blamed for an owner's executor that never connects", async (context) => {
    const user = new SlowUser(context);
    await user.up('[[executor]]\nname = "ffmpeg"\ncommand = ["sleep", "600"]\n');
    expect(await user.run(...ENCODE)).toMatchObject({ code: 4, err: expect.not.stringContaining(PROBING) });
  });

  test('that times out is reported with the restart that brings it back', async (context) => {
    const user = new SlowUser(context);
    user.write('clock.cjs', FAST_CLOCK);
    await user.up(`[[executor]]\nname = "ffmpeg"\nenv = { NODE_OPTIONS = "--require ${user.dir}/clock.cjs" }\n`);
    for (const said of [(await user.run(...ENCODE)).err, (await user.run('status')).out]) {
      expect(said).toContain('bubblewrap: its self-test timed out after 120 s');
      expect(said).toContain('run "reelhost restart ffmpeg"');
      expect(said).not.toContain('for Landlock');
    }
    user.remove('hold');
    await user.ok('restart', 'ffmpeg', '--wait');
    expect(JSON.parse(await user.ok(...ENCODE))).toMatchObject({ sandbox: 'bubblewrap' });

    user.write('hold');
    user.remove('held');
    user.write('clock.cjs');
    user.start('restart', 'ffmpeg');
    const probe = await user.held();
    await user.ok('stop', '--wait');
    await until(() => !isProcessAlive(probe));
  });

  test('that times out is also reported if ffmpeg keeps a sandbox', async (context) => {
    const user = new SlowUser(context, '*tcp:*');
    user.write('clock.cjs', FAST_CLOCK);
    await user.up(`[[executor]]\nname = "ffmpeg"\nenv = { NODE_OPTIONS = "--require ${user.dir}/clock.cjs" }\n`);
    expect(JSON.parse(await user.ok(...ENCODE))).toMatchObject({ sandbox: 'bubblewrap' });
    expect(JSON.parse(await user.ok('status', '--json')).warnings).toContainEqual(
      expect.objectContaining({ code: 'sandbox_timed_out', fix: expect.stringContaining('reelhost restart ffmpeg') }),
    );
  });

  test('neither fails a task nor delays its cancellation', async (context) => {
    const user = new SlowUser(context, '--help');
    await user.up('[[task]]\nname = "t"\ncommand = ["echo", "ran"]\nsandbox = true\n');
    const id = await user.ok('submit', 't');
    const probe = await user.held();
    await user.ok('cancel', id);
    await until(() => !isProcessAlive(probe));
    user.remove('held');
    const next = user.start('submit', 't', '--wait');
    await user.held();
    await sleep(12_000);
    user.remove('hold');
    expect(await next.ended).toMatchObject({ code: 0, out: expect.stringContaining('ran') });
  });
});

test.runIf(requires('bubblewrap', 'loop-mount'))('a self-test ends although loopback is down', async (context) => {
  const user = new User('');
  context.onTestFinished(() => user.leave());
  const doctor = [process.execPath, join(repositoryRoot(), 'broker/cli/bin/reelhost.js'), 'doctor'];
  const { out } = await user.spawn('timeout', '90', 'unshare', '--net', ...doctor).ended;
  expect(out).toContain('bubblewrap, which leaves the network open');
});

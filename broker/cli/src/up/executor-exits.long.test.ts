/** What the host says and does when an executor of your own exits, with real processes. */
import { symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, python, test } from '../../tests/owner.js';

const MODEL = python('model').replace('stt.py', 'model.py');
const COMPILE = 'reelbolt.video.compile.v1';

/** An executor that serves every op, a plain task, and a task that forgets an `await`. */
function general(owner: Owner): string {
  owner.write(
    'general.mjs',
    `import { createExecutor } from ${JSON.stringify(createRequire(import.meta.url).resolve('@reelhost/sdk'))};
const tasks = {
  '${COMPILE}': { sessions: 'host', handler: () => ({ by: 'general' }) },
  hello: { handler: () => 'hello' },
  forget: { sessions: 'host', handler: () => new Promise(() => void Promise.reject(new Error('not awaited'))) },
};
await createExecutor({ tasks }).run();`,
  );
  return `[[executor]]\nname = "general"\ncommand = ${JSON.stringify([process.execPath, `${owner.dir}/general.mjs`])}\n`;
}

function untilServing(owner: Owner, executors: number): Promise<void> {
  return eventually(async () => expect((await owner.status()).broker.executors).toHaveLength(executors));
}

test('a waiting submit says that an executor keeps failing, and whether the host has another PATH', async ({
  owner,
}) => {
  const failing = 'executor upper keeps failing: it ended with exit code 1 after printing: no SDK';
  const otherPath =
    'the host has another PATH than this shell; to use yours, stop the host first: reelhost stop --wait';
  owner.configure(`[[executor]]\nname = "upper"\ncommand = ["sh", "-c", "echo no SDK >&2; exit 1"]
[restart]\nmax_pause_ms = 1000\nmax_deaths = 1000`);
  const submit = 'reelhost submit upper {} --wait';
  const same = owner.spawn('sh', '-c', `exec ${submit}`);
  await same.says(failing);
  const other = owner.spawn('sh', '-c', `PATH=$PWD/.venv/bin:$PATH exec ${submit}`);
  await other.says(otherPath);
  await other.says(failing);
  same.child.kill('SIGINT');
  expect((await same.ended).err).not.toContain('PATH');
});

test("a waiting submit says nothing of the host's PATH if the executor has its own", async ({ owner }) => {
  owner.configure(`[[executor]]\nname = "upper"\ncommand = ["sh", "-c", "exit 1"]\nenv = { PATH = "/usr/bin:/bin" }
[restart]\nmax_pause_ms = 1000\nmax_deaths = 1000`);
  await owner.ok('submit', '--', 'true');
  const other = owner.spawn('sh', '-c', 'PATH=$PWD/.venv/bin:$PATH exec reelhost submit upper {} --wait');
  await other.says('executor upper keeps failing');
  other.child.kill('SIGINT');
  expect((await other.ended).err).not.toContain('PATH');
});

test('a waiting submit says how to start an executor whose program was missing', async ({ owner }) => {
  owner.configure(general(owner).replace(process.execPath, `${owner.dir}/late-node`));
  const waiter = owner.start('submit', 'hello', '{}', '--wait');
  await waiter.says('ENOENT; fix the cause (see: reelhost logs), then: reelhost restart general');
  symlinkSync(process.execPath, `${owner.dir}/late-node`);
  await owner.ok('restart', 'general');
  expect(await waiter.ended).toMatchObject({ code: 0, out: expect.stringContaining('hello') });
});

describe.runIf(requires('python'))('a model under up', () => {
  test('that fails to load is reported as a problem until it connects, and a waiting command learns why', async ({
    owner,
  }) => {
    const cause =
      'model has not connected since it failed: it ended with exit code 1 after printing: RuntimeError: no weights';
    owner.write('loading');
    await owner.up(MODEL + python('stt'));
    await untilServing(owner, 1);
    await eventually(async () => expect(await owner.ok('health')).toBe('ok'));
    const id = await owner.enqueue(COMPILE, { op: 'ffprobe', args: {} });
    const waiter = owner.start('wait', id);
    owner.write('fail-once');
    await waiter.says(cause);
    await eventually(async () =>
      expect(await owner.run('health')).toMatchObject({ code: 4, out: expect.stringContaining(cause) }),
    );
    for (const command of [['status'], ['jobs', id]])
      await eventually(async () => expect((await owner.run(...command)).out).toContain(cause));
    owner.remove('loading');
    expect((await waiter.ended).code).toBe(0);
    await eventually(async () => expect((await owner.status()).up.parts.filter(({ crashed }) => crashed)).toEqual([]));
    await eventually(async () => expect(await owner.ok('health')).toBe('ok'));
  });

  test('may exit after each job, but not without one', async ({ owner }) => {
    await owner.up(`${MODEL}[restart]\nmax_deaths = 0`);
    for (let round = 0; round < 3; round++) {
      const { result: pid } = await owner.ended(await owner.enqueue('embed', {}));
      await eventually(async () => expect([pid, null]).not.toContain((await owner.pids())['executor model']));
    }
    await untilServing(owner, 1);
    await eventually(async () => expect((await owner.status()).troubles).toEqual([]));
    process.kill((await owner.pids())['executor model'], 'SIGTERM');
    await eventually(async () =>
      expect((await owner.status()).troubles.map(({ code }) => code)).toContain('part_given_up'),
    );
  });

  test('keeps its op through a restart of the host, until it is given up or removed', async ({ owner }) => {
    const others = `${general(owner)}[restart]\nmax_deaths = 0`;
    const servedAfter = async (change: () => unknown): Promise<string> => {
      await untilServing(owner, 1);
      const id = await owner.enqueue(COMPILE, { op: 'ffprobe', args: {} });
      await owner.ended(await owner.enqueue(COMPILE, { op: 'stage' }));
      expect((await owner.inspect(id)).waiting.message).toBe('executor model, which serves the op ffprobe');
      await change();
      return (await owner.ended(id)).result.by;
    };
    await owner.up(MODEL + others);
    await untilServing(owner, 2);
    await owner.ok('stop', '--wait');
    owner.write('loading');
    await owner.up();
    expect(await servedAfter(() => owner.write('fail-once'))).toBe('general');
    owner.remove('loading');
    await owner.ok('restart', 'model', '--wait');
    await untilServing(owner, 2);
    owner.write('loading');
    await owner.enqueue('embed', {});
    expect(await servedAfter(() => owner.remove('loading'))).toBe('model');
    owner.write('loading');
    await owner.enqueue('embed', {});
    owner.configure(others);
    expect(await servedAfter(() => owner.ok('reload'))).toBe('general');
  });
});

test('a job shows the error that ended its executor, but not to another job or in the outcome of an op', async ({
  owner,
}) => {
  await owner.up(general(owner));
  const id = await owner.enqueue('forget', {}, { retries: 0 });
  for (const command of ['wait', 'follow', 'jobs']) {
    const { out, err } = await owner.run(command, id);
    expect(out + err).toMatch(/ast lines of its executor.*Error: not awaited/s);
  }
  const script = 'for command in wait jobs; do reelhost $command $0 --json; done';
  const within = await owner.run('submit', '--follow', '--', 'sh', '-c', script, id);
  expect(within.out.match(/"type": ?"executor_lost"/g)).toHaveLength(2);
  expect(within.out + within.err).not.toContain('not awaited');

  const sessionId = 'abcdef012345';
  const outcome = await owner.ask(async (client) => {
    await client.openSession({ sessionId, task: 'forget' });
    return (await client.enqueue({ task: 'forget', args: { op: 'x' }, sessionId, retries: 0 })).outcome;
  });
  expect(outcome.error.type).toBe('executor_lost');
  expect(JSON.stringify(outcome)).not.toContain('not awaited');
  expect(await owner.ok('jobs', sessionId)).toContain('Error: not awaited');
});

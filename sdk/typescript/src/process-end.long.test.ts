/** Executors as processes: what ends with a job, and what happens after `run()`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BrokerHome, repositoryRoot, Scope } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { BrokerClient } from './index.js';

const SDK = JSON.stringify(join(repositoryRoot(), 'sdk/typescript/dist/index.js'));
const scope = new Scope();
const home = scope.use(new BrokerHome());
let client: BrokerClient;
beforeAll(async () => {
  await home.start();
  client = scope.use(await BrokerClient.connect({ socketPath: home.socket, onEvent: () => undefined }));
});
afterAll(() => scope.close());

const outcomeOf = async (task: string, exclusive = false) =>
  (await client.enqueue({ task, exclusive, args: {}, timeoutMs: 600_000 })).outcome;

async function start(source: string) {
  const cwd = await scope.tempDir('sdk');
  writeFileSync(join(cwd, 'main.mjs'), `import { BrokerClient, createExecutor } from ${SDK};${source}`);
  const env = { PATH: process.env.PATH, TAY_SOCKET_PATH: home.socket, REELHOST_EXECUTOR_NAME: cwd.slice(-6) };
  const child = spawn(process.execPath, ['main.mjs'], { cwd, env });
  const exitCode = once(child, 'close').then(([code]) => code);
  scope.defer('executor', async () => {
    child.kill('SIGKILL');
    await exitCode;
  });
  let log = '';
  child.stderr.on('data', (chunk) => {
    log += chunk;
  });
  const says = (text: string) => vi.waitFor(() => expect(log).toContain(text), 60_000);
  await says('connected to the broker');
  return { cwd, child, exitCode, says };
}

describe.concurrent('an executor', { timeout: 120_000 }, () => {
  it('reports a failed job only when its other program is gone [sdk:outlives]', async () => {
    const { cwd, says } = await start(`
      const both = (_, { run }) => Promise.all([
        run(['sh', '-c', 'trap "" TERM; echo $$ >pid; exec sleep 600']).catch(() => run(['touch', 'late'])),
        run(['sh', '-c', 'until test -s pid; do sleep 0.1; done; exit 3']),
      ]);
      await createExecutor({ tasks: { both } }).run();`);
    expect((await outcomeOf('both')).error.message).toContain('code 3');
    expect(() => process.kill(Number(readFileSync(join(cwd, 'pid'), 'utf8')), 0)).toThrow('ESRCH');
    expect(existsSync(join(cwd, 'late'))).toBe(false);
    await says('killed sh');
  });

  it('keeps serving, and can exit, while a failed job retries every error in a loop', async () => {
    const { child, exitCode } = await start(`
      async function insist(run) {
        for (;;) try { return await run(['sleep', '600']); } catch {}
      }
      const insists = (_, { run }) => Promise.all([insist(run), run(['false'])]);
      await createExecutor({ tasks: { insists, lives: () => true } }).run();`);
    expect((await outcomeOf('insists')).error.message).toContain('code 1');
    expect((await outcomeOf('lives')).result).toBe(true);
    child.kill('SIGTERM');
    expect(await exitCode).toBe(0);
  });

  it('survives a program that nobody awaits, but not a rejection of its own', async () => {
    const { exitCode, says } = await start(`
      function forgets(_, { run }) {
        run(['false']);
        run(['sleep', '600']).then(console.log);
        throw new Error('too early');
      }
      const bug = () => void Promise.reject(new Error('a bug'));
      await createExecutor({ tasks: { forgets, bug } }).run();`);
    expect((await outcomeOf('forgets')).state).toBe('discarded');
    await client.enqueue({ task: 'bug', args: {} });
    expect(await exitCode).toBe(1);
    await says('Error: a bug');
  });

  it('keeps an unawaited program only after a success', async () => {
    const { cwd, says } = await start(`
      function serves(_, { run }) {
        run(['sh', '-c', 'until test -e over; do sleep 0.1; done'])
          .then(() => run(['true']))
          .then(() => console.error('served to its end'));
      }
      const breaks = (_, { run }) => Promise.all([run(['sleep', '600'], { keepDaemons: true }), run(['false'])]);
      await createExecutor({ tasks: { serves, breaks } }).run();`);
    expect((await outcomeOf('serves')).state).toBe('completed');
    writeFileSync(join(cwd, 'over'), '');
    await says('served to its end');
    expect((await outcomeOf('breaks')).state).toBe('discarded');
    await says('killed sleep');
  });

  it('can end itself with SIGTERM after run()', async () => {
    const { child, exitCode } = await start(`await createExecutor({ tasks: {} }).run(); process.kill(process.pid);`);
    child.kill('SIGTERM');
    await exitCode;
    expect(child.signalCode).toBe('SIGTERM');
  });

  it('exits with an open client, after the cleanup that uses it', async () => {
    const id = 'c'.repeat(32);
    const { child, exitCode, says } = await start(`
      const client = await BrokerClient.connect();
      await client.enqueue({ task: 'never.awaited', args: {} });
      await createExecutor({ tasks: {} }).run();
      const job = await client.enqueue({ task: 'cleanup', args: {}, id: '${id}' });
      console.error('enqueued');
      console.error('cleanup was', (await job.outcome).state);`);
    child.kill('SIGTERM');
    await says('enqueued');
    await says('the process still runs');
    await client.cancel(id);
    expect(await exitCode).toBe(0);
    await says('cleanup was cancelled');
  });

  it('warns if its process stays after it has stopped itself', async () => {
    const { says } = await start(`
      setInterval(() => {}, 1000);
      const executor = createExecutor({ tasks: { leaks: () => void executor.stop() } });
      await executor.run();`);
    expect((await outcomeOf('leaks')).state).toBe('completed');
    await says('the process still runs');
  });

  it('serves from a worker thread', async () => {
    await start(`
      import { isMainThread, Worker } from 'node:worker_threads';
      if (isMainThread) new Worker(new URL(import.meta.url));
      else await createExecutor({ tasks: { threaded: () => isMainThread } }).run();`);
    expect(await outcomeOf('threaded')).toMatchObject({ result: false });
  });
});

// Its exclusive job would wait for those of the other tests.
it('keeps the resources after a success until a short program ends, and leaves a server running', async () => {
  const { cwd, says } = await start(`
      function loads(_, { run }) {
        run(['sh', '-c', 'sleep 0.3; : >short']);
        run(['sh', '-c', 'echo $$ >pid; exec sleep 600']);
      }
      await createExecutor({ tasks: { loads, next: () => true } }).run();`);
  expect((await outcomeOf('loads', true)).state).toBe('completed');
  await outcomeOf('next');
  expect(existsSync(join(cwd, 'short'))).toBe(true);
  await says('sh outlives its job');
  expect(process.kill(Number(readFileSync(join(cwd, 'pid'), 'utf8')), 0)).toBe(true);
}, 120_000);

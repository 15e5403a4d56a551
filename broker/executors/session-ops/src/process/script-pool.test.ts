import { isProcessAlive } from '@reelhost/daemon/platform/processes';
import { expect, test } from 'vitest';
import { ScriptPool } from './script-pool.js';

const ECHO = 'printf "[%s]" "$@" >&2; exit "$#"';
const PID = 'echo $$ >&2; sleep "$1"';

test.each([
  [[]],
  [['', ' a  b ', '$(exit 9) `x` * \\', '\'"', 'é\r', '-n']],
  [['two\nlines', 'b']],
  [['x'.repeat(5_000)]],
])('arguments stay text, and each call has its own exit code and errors (%#)', async (args) => {
  const { run } = new ScriptPool();
  await run(ECHO, ['earlier']);
  expect(await run(ECHO, args)).toEqual({ exitCode: args.length, stderr: `[${args.join('][')}]` });
});

test('calls in a row share a shell, calls at once do not, and an idle shell exits', async () => {
  const { run } = new ScriptPool();
  const pid = async () => Number((await run(PID, ['0'])).stderr);
  const first = await pid();
  const [second, third] = await Promise.all([pid(), pid()]);
  expect([second === first, third === first]).toEqual([true, false]);
  await expect.poll(() => [first, third].some(isProcessAlive), { timeout: 20_000 }).toBe(false);
});

test('an abort ends the shell, and the next call gets another', async () => {
  const { run } = new ScriptPool();
  const pid = Number((await run(PID, ['0'])).stderr);
  const stop = new AbortController();
  const hung = run(PID, ['600'], stop.signal);
  stop.abort(new Error('stopped'));
  await expect(hung).rejects.toThrow('stopped');
  expect((await run(PID, ['0'])).exitCode).toBe(0);
  await expect.poll(() => isProcessAlive(pid), { timeout: 20_000 }).toBe(false);
});

test('a shell that dies does not count as a success', async () => {
  expect((await new ScriptPool().run('kill -9 $$', [])).exitCode).toBeNull();
});

test('a shell that was killed while idle does not fail the next call', async () => {
  const { run } = new ScriptPool();
  process.kill(Number((await run(PID, ['0'])).stderr), 'SIGKILL');
  expect((await run(PID, ['0'])).exitCode).toBe(0);
});

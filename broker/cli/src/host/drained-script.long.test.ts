/** Which queued jobs a stop starts for a script that waits for them. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot, requires, until } from '@reelhost/fixtures/harness';
import { describe, expect, it, onTestFinished } from 'vitest';
import { User } from '../../tests/user.js';

const CONFIG = `[[task]]
name = "script"
command = ["sh", "-e", "script"]
outputs = []
stop_sec = 1
[[task]]
name = "item"
command = ["sh", "-c", 'echo $0 >> ran; until test -e go; do sleep 0.2; done', "{name}"]
outputs = []
concurrency = 1
`;
const BATCH = 'seq 3 | reelhost submit --batch - item name={}';
const NODE_CLIENT = `"${process.execPath}" --input-type=module -e '
import { BrokerClient } from "${repositoryRoot()}/sdk/typescript/dist/index.js";
const client = await BrokerClient.connect();
for (const name of "123")
  console.log((await client.enqueue({ task: "item", args: { name }, cwd: process.cwd(), timeoutMs: 600000 })).jobId);
process.exit()'`;
const PYTHON_CLIENT = `PYTHONPATH="${repositoryRoot()}/sdk/python/src" python3 -B -c '
import os, reelhost
with reelhost.Client() as client:
    for name in "123": print(client.enqueue("item", {"name": name}, cwd=os.getcwd(), timeout=600).id)'`;
const LONG_WAIT = { timeoutMs: 120_000, everyMs: 1_000 };

/** Stops the host while the first item runs, and while a job of the owner is queued behind the script's. */
async function stopDuring(script: string, ...flags: string[]) {
  const user = new User(CONFIG);
  onTestFinished(() => user.leave(), 90_000);
  user.write('script', script);
  const id = await user.ok('submit', 'script');
  await until(() => existsSync(join(user.dir, 'ran')), LONG_WAIT);
  user.write('other', await user.ok('submit', 'item', 'name=other'));
  await until(async () => (await user.ok('status', '--json')).includes('awaitedBy'), LONG_WAIT);
  const stop = `reelhost stop --wait "$@" | { read line; touch go; cat; }`;
  const { out } = await user.spawn('sh', '-c', stop, 'sh', ...flags).ended;
  const ran = readFileSync(join(user.dir, 'ran'), 'utf8').trim().split('\n');
  return { said: out, ran, state: (await user.job(id)).state };
}

describe('a script that waits for queued jobs', { timeout: 240_000 }, () => {
  it.each([
    ['its batch', `${BATCH} --wait`],
    ['the jobs that it has submitted before', `reelhost wait $(${BATCH})`],
    ['the jobs of its Node client', `reelhost wait $(${NODE_CLIENT})`],
  ])('finishes %s during a drain', async (_, script) => {
    const { said, ...outcome } = await stopDuring(script, '--drain');
    expect(outcome).toEqual({ ran: ['1', '2', '3'], state: 'done' });
    expect(said).toMatch(/^2 queued jobs may still start, as part of a running script\nstopped after/);
  });

  it.runIf(requires('python'))('finishes the jobs of its Python client during a drain', async () => {
    const outcome = await stopDuring(`reelhost wait $(${PYTHON_CLIENT})`, '--drain');
    expect(outcome).toMatchObject({ ran: ['1', '2', '3'], state: 'done' });
  });

  it.each([
    ['a plain stop', `${BATCH} --wait`, []],
    [
      "a drain, if they are somebody else's",
      'id=$(reelhost submit item name=1); until test -s other; do sleep 0.2; done; reelhost wait $id $(cat other)',
      ['--drain'],
    ],
  ])('starts none during %s', async (_, script, flags) => {
    const { said, ...outcome } = await stopDuring(script, ...flags);
    expect(outcome).toEqual({ ran: ['1'], state: 'failed' });
    expect(said).toMatch(/^it interrupts 1 script /);
  });
});

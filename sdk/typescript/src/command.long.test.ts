import { expect, test } from 'vitest';
import { runCommand } from './command.js';

async function run(script) {
  const warnings = [];
  const { signal } = new AbortController();
  const { stdout } = await runCommand(
    ['sh', '-c', script],
    {},
    signal,
    () => false,
    (text) => warnings.push(text),
  );
  return [stdout.toString(), ...warnings];
}

test('processes that outlive a program get time to finish, and a warning names what is cut off', async () => {
  const scripts = ['(sleep 0.2; echo late) &', 'setsid sleep 60 &', 'env -i setsid sleep 9 & sleep 1'];
  expect(await Promise.all(scripts.map(run))).toEqual([
    ['late\n'],
    ['', 'killed sleep, still running 5 s after sh had exited'],
    ['', expect.stringContaining('still has the output of sh open')],
  ]);
});

test('output that arrives while another handler blocks the event loop is kept', async () => {
  const late = '{ sleep 0.4; echo late; } &';
  const { signal } = new AbortController();
  const warnings = [];
  const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4_000);
  const { stdout } = await runCommand(
    ['sh', '-c', `setsid -w sh -c '${late}'; echo ends >&2`],
    { keepDaemons: true },
    signal,
    () => false,
    (text) => warnings.push(text),
    () => void setTimeout(() => setImmediate(block), 200),
  );
  expect([stdout.toString(), ...warnings]).toEqual(['late\n']);
});

/** SIGTERM to a waiting command cancels its jobs, except during a shutdown. A script stands in for `systemctl`. */
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { eventually, Owner } from '../../../tests/owner.js';

const STOPPING = 'echo stopping; exit 1';
const WAIT = 'submit --wait -- true';
const ENCODE = 'run -- ffmpeg -f lavfi -i color=s=16x16:d=1';
const LINES = ['a', 'b'];
const hasFfmpeg = requires('system-ffmpeg');
let owner: Owner;
let commands = 0;

beforeAll(async () => {
  owner = new Owner();
  owner.write('bin/systemctl', '#!/bin/sh\n[ "$*" = is-system-running ] && eval "$ANSWER"\n', 0o700);
  owner.write('lines', LINES.join('\n'));
  await owner.up(hasFfmpeg ? '[[executor]]\nname = "ffmpeg"\n' : '[[task]]\nname = "t"\ncommand = ["true"]\n');
  await owner.ok('pause');
}, 120_000);
afterAll(() => owner.leave(), 120_000);

/** Signals a command while its jobs are queued. Returns its signal or exit code, and then the states of those jobs. */
async function interrupt(command: string, answer: string, signal: NodeJS.Signals = 'SIGTERM', env: string[] = []) {
  const name = `command-${++commands}`;
  const [verb, ...args] = command.split(' ');
  const { child, ended, says } = owner.spawn(
    'env',
    `ANSWER=${answer}`,
    ...env,
    'reelhost',
    verb,
    '--name',
    name,
    ...args,
  );
  const states = async () => {
    const { data } = await owner.ask((client) => client.inspect('jobs', { limit: 100 }));
    return data.filter((job) => job.name === name).map(({ state }) => state);
  };
  await eventually(async () => expect(await states()).toHaveLength(args.includes('--batch') ? LINES.length : 1));
  // Unlike submit, run listens for signals only once it waits.
  if (verb === 'run') await says('waiting');
  child.kill(signal);
  const { code } = await ended;
  return [child.signalCode ?? code, ...(await states())];
}

describe.concurrent('during a shutdown', () => {
  test.each([
    [WAIT, ['available']],
    ['submit --follow -- true', ['available']],
    ['submit --batch lines --wait -- echo {}', ['available', 'available']],
  ])('%s dies of SIGTERM and leaves its jobs', async (command, states) => {
    expect(await interrupt(command, STOPPING)).toEqual(['SIGTERM', ...states]);
  });

  test.runIf(hasFfmpeg)('run leaves its job, also after a repeated SIGTERM', async () => {
    expect(await interrupt(`${ENCODE} out.mkv`, `kill $PPID; ${STOPPING}`)).toEqual(['SIGTERM', 'available']);
  });

  test.runIf(hasFfmpeg)('run cancels a job that needs its pipe', async () => {
    expect(await interrupt(`${ENCODE} -f matroska -`, STOPPING)).toEqual([130, 'cancelled']);
  });

  test('Ctrl-C cancels', async () => {
    expect(await interrupt(WAIT, STOPPING, 'SIGINT')).toEqual([130, 'cancelled']);
  });

  test('a command inside a job cancels', async () => {
    const env = [`REELHOST_JOB_ID=${await owner.enqueue('t', {})}`];
    expect(await interrupt(WAIT, STOPPING, 'SIGTERM', env)).toEqual([130, 'cancelled']);
  });
});

describe.concurrent('without a shutdown, SIGTERM cancels', () => {
  test.each([
    ['if it is repeated', 'kill $PPID; sleep 0.4; kill $PPID; echo running'],
    ['if systemctl hangs', 'exec sleep 600'],
  ])('%s', async (_, answer) => {
    expect(await interrupt(WAIT, answer)).toEqual([130, 'cancelled']);
  });

  test('even if the terminal closes before systemd answers', async () => {
    const [, state] = await interrupt(WAIT, 'kill -HUP $PPID; echo running');
    expect(state).toBe('cancelled');
  });
});

test('a repeated SIGTERM is ignored for 250 ms after the answer, also by a second wait, and then ends the process', async () => {
  const built = new URL('../../../dist/client/caller/interrupt-signal.js', import.meta.url);
  owner.write(
    'repeat.mjs',
    `import { interruptSignal } from ${JSON.stringify(built)};
    const first = interruptSignal();
    process.emit('SIGTERM');
    process.kill(process.pid, 'SIGTERM');
    const second = interruptSignal({ until: Promise.resolve() });
    process.emit('SIGTERM');
    console.log(first.aborted, second.aborted);
    setTimeout(() => process.kill(process.pid, 'SIGTERM'), 250);`,
  );
  const { child, ended } = owner.spawn('env', 'ANSWER=echo running', process.execPath, 'repeat.mjs');
  expect([(await ended).out, child.signalCode]).toEqual(['true false\n', 'SIGTERM']);
});

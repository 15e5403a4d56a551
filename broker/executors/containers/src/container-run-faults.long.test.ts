/** Commands in an engine that fails, hangs or lies. No real engine is needed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { afterEach, expect, it } from 'vitest';
import { type Command, type ContainerEnd, runContainer } from './container-run.js';
import { Engine } from './engine/engine.js';
import { type Answer, type FakeEngine, framed, json, openFakeEngine, SILENCE } from './engine/fake-engine.test-kit.js';
import { Removals } from './removals.js';

const PLAN = { image: 'sha256:1', labels: {}, memoryBytes: 2 ** 28, processes: 16, cores: 1 };
const state = (State: object): Answer => json(200, { Id: 'c1', State });

let fake: FakeEngine;
let removals: Removals;
let output = '';
afterEach(async () => {
  await removals.close();
  await fake.close();
  output = '';
});

async function run(opened: Promise<FakeEngine>, changes: Partial<Command> = {}): Promise<ContainerEnd> {
  fake = await opened;
  const engine = new Engine(fake.path);
  removals = new Removals(engine, createLog('test', 'silent'));
  const command: Command = {
    argv: ['true'],
    timeoutSec: 60,
    signal: new AbortController().signal,
    onStdout: (chunk) => {
      output += chunk.toString();
    },
    onStderr: () => undefined,
    ...changes,
  };
  return runContainer({ engine, removals }, PLAN, command);
}

it('a command gets a container that is created, attached, started and removed', async () => {
  const print = openFakeEngine({}, (stream) => stream.end(framed(1, 'hello')));
  expect(await run(print)).toMatchObject({ exitCode: 0, isOutputComplete: true });
  expect(output).toBe('hello');
  while (fake.requests.length < 6) await sleep(10);
  expect(fake.requests.map((request) => request.split(' ')[1])).toEqual([
    '/containers/create',
    '/containers/*/attach',
    '/containers/*/start',
    '/containers/*/wait',
    '/containers/*/json',
    '/containers/*',
  ]);
});

it.each<[string, Record<string, Answer>]>([
  ['a container was made though the answer was lost', { 'POST /containers/create': json(409, {}) }],
  ['a container was started though the answer was lost', { 'POST /containers/*/start': json(304, {}) }],
])('a command continues when %s', async (_name, answers) => {
  expect(await run(openFakeEngine(answers))).toMatchObject({ exitCode: 0 });
});

it.each<[string, Record<string, Answer>]>([
  ['make', { 'POST /containers/create': json(500, { message: 'no space' }) }],
  ['start', { 'POST /containers/*/start': json(400, { message: 'no such program' }) }],
])('an engine that refuses to %s a container ends the op with its reason', async (_name, answers) => {
  const ran = run(openFakeEngine(answers));
  await expect(ran).rejects.toMatchObject({ code: 'container_unavailable', message: /no (space|such program)/ });
});

it('the wait for a command is repeated if the engine reports its end too early', async () => {
  const states = [state({ Running: true }), state({ Running: true }), state({ Running: false, ExitCode: 8 })];
  const answer: Answer = (request, response) => (states.shift() as Answer)(request, response);
  const opened = openFakeEngine({ 'GET /containers/*/json': answer }, (stream) => void stream.resume());
  expect(await run(opened)).toMatchObject({ exitCode: 8 });
});

it('output in an unknown format is dropped and reported as incomplete', async () => {
  const opened = openFakeEngine({}, (stream) => stream.end(Buffer.alloc(100_000, 7)));
  expect(await run(opened)).toMatchObject({ exitCode: 0, isOutputComplete: false });
  expect(output).toBe('');
});

it('a cancelled command ends even if the engine has stopped responding', async () => {
  const stop = new AbortController();
  const hangs = { 'POST /containers/*/wait': SILENCE, 'DELETE /containers/*': SILENCE };
  const opened = openFakeEngine(hangs, (stream) => void stream.write(framed(1, 'up')));
  await expect(run(opened, { signal: stop.signal, onStdout: () => stop.abort() })).rejects.toMatchObject({
    code: 'cancelled',
  });
  expect(fake.requests).toContain('DELETE /containers/*');
});

it('a command that ran to its end while the answer to its start was lost does not run again', async () => {
  const opened = openFakeEngine({
    'POST /containers/*/start': (request) => request.socket.destroy(),
    'GET /containers/*/json': state({ Running: false, ExitCode: 4, StartedAt: '2026-01-01T00:00:00Z' }),
  });
  expect(await run(opened)).toMatchObject({ exitCode: 4 });
  expect(fake.requests.filter((request) => request.endsWith('/start'))).toHaveLength(1);
});

it('output is complete though a busy engine reports the exit long after it', async () => {
  let answerWait = () => undefined;
  const opened = openFakeEngine({
    'POST /containers/*/wait': (request, response) => {
      answerWait = () => json(200, {})(request, response);
    },
    'GET /containers/*/json': (request, response) => {
      answerWait();
      state({ Running: false, ExitCode: 0 })(request, response);
    },
  });
  expect(await run(opened)).toMatchObject({ isOutputComplete: true });
});

it.each([
  ['exec: "a": executable file not found in $PATH', { exitCode: 127 }],
  ['exec: "/etc": permission denied: OCI permission denied', { exitCode: 126 }],
  ['error setting rlimits: OCI permission denied', { code: 'container_unavailable' }],
])(
  'distinguishes a program that cannot start from an engine failure when Podman says %s',
  async (message, expected) => {
    const answers = {
      'POST /containers/*/start': json(500, { message }),
      'GET /containers/*/json': state({ ExitCode: 0, Error: message }),
    };
    expect(await run(openFakeEngine(answers)).catch((error) => error)).toMatchObject(expected);
  },
);

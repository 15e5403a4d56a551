import { EventEmitter, once } from 'node:events';
import { expect, it, vi } from 'vitest';
import { checkConfig } from '../../config/config.js';
import { HostParts } from '../host/host-parts.js';
import { partsNamed } from './changes.js';
import { changesBetween } from './host-plan.js';
import { planParts } from './plan.js';

const places = { mode: 'user' as const, config: '/e/config.toml', stateDir: '/s', socket: '/run/t.sock' };
const executor = (name: string) => `[[executor]]\nname = "${name}"\ncommand = ["x"]\n`;
const task = (name: string) => `[[task]]\nname = "${name}"\ncommand = ["x"]\n`;

function planOf(text: string) {
  const config = checkConfig(text, places);
  return { config, parts: planParts(config, 'info', {}) };
}

it('restarts nothing for a new order of blocks, or for rules that the broker enforces', () => {
  const after = `[resources]\ngpu = 1\n${executor('b')}uses = ["gpu"]\n${executor('a')}ignore_pause = true\n${task('t')}exclusive = true`;
  expect(changesBetween(planOf(task('t') + executor('a') + executor('b')), planOf(after))).toEqual({
    started: [],
    restarted: [],
    stopped: [],
  });
});

it('restarts an executor only after a removed bridge has drained', async () => {
  const ffmpeg = '[[executor]]\nname = "ffmpeg"\n';
  const before = planOf(
    `[bridge]\ngateway = "wss://g.invalid/v1/connect"\ndevice_id = "d"\ndevice_key = "/k"\n${ffmpeg}`,
  );
  const steps = [];
  const bridge = new EventEmitter();
  const supervisor = {
    parts: before.parts.map((part) => ({ ...part, state: { phase: 'waiting' } })),
    part: (name) => supervisor.parts.find((part) => part.name === name),
    stop(name) {
      steps.push(`stop ${name}`);
      return name === 'bridge' && once(bridge, 'drained');
    },
    start: ({ name }) => steps.push(`start ${name}`),
    forget: (name) => steps.push(`forget ${name}`),
  };
  const broker = { apply: vi.fn().mockResolvedValue(true) };
  const host = new HostParts(before, { supervisor, broker, log() {}, onChange() {} });
  await host.change(planOf(ffmpeg));
  await new Promise(setImmediate);
  const [policy] = broker.apply.mock.lastCall;
  expect([steps, policy.executors.ffmpeg.draining]).toEqual([['stop bridge'], false]);
  bridge.emit('drained');
  await expect.poll(() => steps.slice(1)).toEqual(['forget bridge', 'stop executor ffmpeg', 'start executor ffmpeg']);
});

it('finds the components that a name stands for', () => {
  const { parts } = planOf(`${executor('stt')}count = 2\n${executor('both')}${task('both')}${task('sum')}`);
  expect(partsNamed('stt', parts)).toEqual(['executor stt 1', 'executor stt 2']);
  expect(partsNamed('stt.2', parts)).toEqual(['executor stt 2']);
  expect(partsNamed('sum', parts)).toEqual(['task sum']);
  expect(partsNamed('task both', parts)).toEqual(['task both']);
  for (const { name, executor } of parts.filter((part) => part.executor !== undefined && part.executor !== 'both'))
    expect(partsNamed(executor, parts)).toEqual([name]);
  expect(() => partsNamed('both', parts)).toThrow('name "executor both" or "task both"');
  expect(() => partsNamed('brokr', parts)).toThrow('did you mean broker?');
});

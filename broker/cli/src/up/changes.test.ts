import { expect, it } from 'vitest';
import { checkConfig } from '../config/config.js';
import { partsNamed } from './changes.js';
import { changesBetween } from './host-parts.js';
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

it('finds the parts that a name stands for', () => {
  const { parts } = planOf(`${executor('stt')}count = 2\n${executor('both')}${task('both')}${task('sum')}`);
  expect(partsNamed('stt', parts)).toEqual(['executor stt 1', 'executor stt 2']);
  expect(partsNamed('stt.2', parts)).toEqual(['executor stt 2']);
  expect(partsNamed('sum', parts)).toEqual(['task sum']);
  expect(partsNamed('task both', parts)).toEqual(['task both']);
  expect(() => partsNamed('both', parts)).toThrow('name "executor both" or "task both"');
  expect(() => partsNamed('brokr', parts)).toThrow('did you mean broker?');
});

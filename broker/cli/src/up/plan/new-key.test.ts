/** Adds the key `colour` to each type of settings, and to nothing else. */
import { SETTINGS_VARIABLE, takeSettings } from '@reelhost/daemon/tasks/settings';
import { expect, test, vi } from 'vitest';
import { checkConfig } from '../../config/config.js';
import { environmentOf } from '../../config/part.js';
import { changesBetween } from './host-plan.js';
import { planParts } from './plan.js';

const withColour = vi.hoisted(() => (...schemas: string[]) => async (original) => {
  const [module, { z }] = [await original(), await import('zod')];
  const extended = schemas.map((name) => [name, module[name].extend({ colour: z.string().optional() })]);
  return { ...module, ...Object.fromEntries(extended) };
});
vi.mock('@reelhost/daemon/tasks/task-keys', (original) => withColour('TaskKeys', 'FleetTaskKeys')(original));
vi.mock('@reelhost/daemon/tasks/offer-keys', (original) => withColour('OfferKeys')(original));
vi.mock('../../config/watch-table.js', (original) => withColour('WatchKeys')(original));

const places = { mode: 'user' as const, config: '/e/config.toml', stateDir: '/s', socket: '/run/t.sock' };
const BRIDGE = '[bridge]\ngateway = "wss://g.invalid"\npool_credential_file = "c"\n';

function planOf(text: string) {
  const config = checkConfig(text, places);
  return { config, parts: planParts(config, 'info', {}) };
}

test.each([
  ['watch in', '[[watch]]\nfolder = "in"\ntask = "t"'],
  ['task t', '[[task]]\nname = "t"\ncommand = ["true"]'],
  ['task sent', '[[task]]\nname = "sent"\ngateway = "https://g.invalid"\ntoken_file = "f"'],
  ['offers', `${BRIDGE}[[executor]]\nname = "own"\ncommand = ["x"]\noffer = ["t"]`],
])('a new key reaches the component "%s", and restarts it when it changes', (name, table) => {
  const [red, blue] = ['red', 'blue'].map((colour) => planOf(`${table}\ncolour = "${colour}"`));
  const part = red.parts.find((each) => each.name === name);
  process.env[SETTINGS_VARIABLE] = environmentOf(part)[SETTINGS_VARIABLE];
  expect([takeSettings()].flat()).toMatchObject([{ colour: 'red' }]);
  expect(process.env).not.toHaveProperty(SETTINGS_VARIABLE);
  expect(part.args.join(' ')).not.toMatch(/colour|\bred\b/);
  expect(changesBetween(red, blue).restarted).toEqual([name]);
  expect(() => planOf(`${table}\ncolor = "red"`)).toThrow('color: unknown key; did you mean colour?');
});

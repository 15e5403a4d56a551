import { expect, it } from 'vitest';
import { checkConfig } from '../../config/config.js';
import { planParts } from './plan.js';
import { standbyRules } from './standby-rules.js';

const places = { mode: 'user', config: '/e/config.toml', stateDir: '/var/lib/reelhost', socket: '/run/t.sock' };
const IDLE = 'idle_stop_sec = 60\n';
const EXECUTORS = `[[executor]]\nname = "ffmpeg"\n[[executor]]\nname = "remotion"
[[executor]]\nname = "own"\ncommand = ["own"]\n`;
const BRIDGE = '[bridge]\ngateway = "wss://g.example"\ndevice_id = "d"\ndevice_key = "k"\n';
const BENCHER = '[bencher]\nrunner = "r"\n';

it.each([
  ['no gateway', IDLE, ['ffmpeg', 'remotion']],
  ['a [bridge] as 0.6.0 wrote it', IDLE + BRIDGE, []],
  ['standby under [bridge]', `${IDLE}${BRIDGE}standby = true\n`, ['ffmpeg']],
  ['standby without idle_stop_sec', `${BRIDGE}standby = true\n`, ['ffmpeg']],
  ['standby and idle_stop_sec = 0', `idle_stop_sec = 0\n${BRIDGE}standby = true\n`, []],
  ['neither key', '', []],
  ['standby and Bencher', `${IDLE}${BRIDGE}standby = true\n${BENCHER}`, []],
])('with %s', (_, text, expected) => {
  const config = checkConfig(text + EXECUTORS, places);
  const stopping = planParts(config, 'info', {}).filter(
    (part) => part.executor && standbyRules(config, part).idle_stop_ms,
  );
  expect(stopping.map(({ executor }) => executor)).toEqual(expected);
});

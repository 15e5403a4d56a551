import { expect, test } from 'vitest';
import { checkConfig } from '../config/config.js';
import { checkOffers } from './offer-checks.js';

const places = { mode: 'user' as const, config: '/etc/r/config.toml', stateDir: '/var/r', socket: '/run/r/tay.sock' };
const pool = '[bridge]\ngateway = "wss://example.com"\nworker_name = "a"\npool_credential_file = "/etc/r/pool"\n';
const offered =
  '[[task]]\nname = "render"\ncommand = ["x", "{file}"]\nidempotent = true\noffer = true\nsandbox = true\n';
const inputs = 'inputs = ["assets"]\n';

test.each([
  [1, pool + offered + inputs],
  [0, pool + offered],
  [0, offered + inputs],
  [0, `[cache]\nmax_gib = 5\n${pool}${offered}${inputs}`],
  [0, `[cache]\nmax_gib = 0\n${pool}${offered}${inputs}`],
])('doctor has %i warnings about a missing cache for %j', (count, text) => {
  const results = checkOffers(checkConfig(text, places), { offers: [] });
  expect(results.filter((result) => JSON.stringify(result).includes('no source cache'))).toHaveLength(count);
});

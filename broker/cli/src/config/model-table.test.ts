import { expect, test } from 'vitest';
import { checkConfig } from './config.js';
import { modelFlags } from './model-table.js';

const places = { mode: 'user' as const, config: '/etc/reelhost/config.toml', stateDir: '/state', socket: '/run/s' };
const MODEL = '[model]\nurl = "http://127.0.0.1:11434"\n';
const POOL = '[bridge]\ngateway = "wss://x.example"\npool_credential_file = "f"\n';

test('the table becomes flags of the bridge, and is valid without a bridge', () => {
  const flagsOf = (text) => modelFlags(checkConfig(text, places).model).join(' ');
  expect(flagsOf(`${MODEL}allow_remote = true\napi_key_file = "key"\nuses = { cpu = 2 }\n[resources]\ncpu = 4`)).toBe(
    '--model-url http://127.0.0.1:11434 --model-allow-remote --model-key-file /etc/reelhost/key --model-uses cpu=2',
  );
  expect(flagsOf(`${MODEL}unload = ["./stop", "a/b"]`)).toContain(
    '--model-unload /etc/reelhost/stop --model-unload a/b',
  );
  expect(flagsOf(`${POOL}${MODEL}enabled = false`)).toBe('');
});

test.each([
  ['[model]\nurl = "localhost:11434"', 'model.url: must be an address such as'],
  ['[model]\nurl = "http://u:SECRET@127.0.0.1"', /^(?!.*SECRET).*model\.url: must not contain a user name/s],
  [`${MODEL}concurency = 3`, 'did you mean concurrency?'],
  [`${MODEL}unload = "ollama stop a"`, 'model.unload: must be a list of the program'],
  [`${MODEL}unload = []`, 'model.unload: must be a list of the program'],
  [POOL + MODEL, 'model: only a paired device'],
  [`${MODEL}uses = ["gpu"]`, 'model.uses: there is no resource gpu'],
  [`${MODEL}units = { gpu = ["0"] }`, 'model.units.gpu: is not in uses'],
  [`${MODEL}uses = ["gpu"]\nunits = { gpu = ["0"] }\n[resources]\ngpu = 2`, 'needs a list of units in [resources]'],
  [`${MODEL}uses = ["gpu"]\nunits = { gpu = ["2"] }\n[resources]\ngpu = ["0", "1"]`, 'has no unit "2"'],
])('%j is refused', (text, message) => {
  expect(() => checkConfig(text, places)).toThrow(message);
});

/** The flags are those that the `up` of 0.16.0 builds. */
import { offerStates } from '@reelhost/daemon/tasks/offers';
import { readOptions } from '@reelhost/session-ops/options';
import { expect, onTestFinished, test, vi } from 'vitest';
import { settingsOfFlags } from '../task/options.js';
import { OFFER_FLAG, SEND_FLAGS, settingsOfSendFlags } from './previous-flags.js';

test('a task gets the keys of its table', () => {
  const sandbox = { read: ['/opt'], variables: ['A'], places: { home: '/home/u' } };
  const flags = ['--task=t', '--concurrency', '64', '--idempotent', 'true', '--fill-env', 'A', '--priority', 'low'];
  const argv = [...flags, '--sandbox', JSON.stringify(sandbox), '--replace', 'false', '--', 'cat', '{file}'];
  const env = { A: '{uses.gpu}', REELHOST_UP_STOP_SIGNAL: 'SIGINT', REELHOST_UP_SECRET_FILES: '["/key"]' };
  expect(settingsOfFlags(argv, env)).toMatchObject({
    ...{ name: 't', command: ['cat', '{file}'], concurrency: 64, idempotent: true, replace: false },
    ...{ env: { A: '{uses.gpu}' }, cpu_priority: 'low', stop_signal: 'SIGINT' },
    sandbox: { ...sandbox, secrets: ['/key'] },
  });
});

test('a task with gateway gets the keys of its table', () => {
  vi.stubEnv('REELHOST_UP_TOKEN_FILE', '/token');
  onTestFinished(() => vi.unstubAllEnvs());
  const flags = '--task=t --gateway https://g --org 7 --labels ["a"] --concurrency 64 --replace false --inputs []';
  const read = readOptions(SEND_FLAGS, `${flags} --max-input-files 3 --defaults {"n":1}`.split(' '));
  expect(settingsOfSendFlags(read)).toEqual({
    ...{ name: 't', gateway: 'https://g', token_file: '/token', org: '7', labels: ['a'], concurrency: 64 },
    ...{ replace: false, inputs: [], max_input_files: 3, defaults: { n: 1 } },
  });
});

test('an offer keeps its limits, and has the state that the running `up` expects', () => {
  const values = { args: { a: [1] }, ranges: { b: { min: 1, max: 2, isWhole: true } }, texts: { c: { maxLength: 3 } } };
  const inputs = { inputs: ['assets'], inputLimits: { maxFiles: 3, maxBytes: 9 } };
  const offer = OFFER_FLAG.read(
    JSON.stringify({ task: 't', executors: ['e'], ...values, ...inputs, isIdempotent: true }),
  );
  expect(offer).toMatchObject({ max_input_files: 3, max_input_bytes: 9 });
  expect(JSON.stringify(offerStates([offer], [{ name: 'e', tasks: { t: {} } }]))).toBe(
    JSON.stringify([{ task: 't', ...values, inputs: ['assets'], problem: null }]),
  );
});

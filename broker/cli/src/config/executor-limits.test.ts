import { expect, test } from 'vitest';
import { checkConfig } from './config.js';

const PLACES = { mode: 'user', config: '/none/config.toml', stateDir: '/none/state', socket: '/none/run/s' };
const OWN = '[[executor]]\nname = "own"\ncommand = ["x"]\n';
const BUILT_IN = '[[executor]]\nname = "ffmpeg"\n';

test.each([
  [`${OWN}timeout_sec = 0`, /executor\[0\]\.timeout_sec/],
  [`${OWN}max_memory_gib = "2G"`, /max_memory_gib: must be a number of GiB above 0/],
  [`${BUILT_IN}timeout_sec = 5`, /timeout_sec: needs command/],
  [`${BUILT_IN}max_memory_gib = 5`, /max_memory_gib: needs command/],
  [`${OWN}timeout_sec = 5\n[broker]\nenabled = false`, /must be true for an executor's timeout_sec/],
  [`${BUILT_IN}concurrency = 0`, /executor\[0\]\.concurrency: .*1/],
  [`${BUILT_IN}concurrency = 65`, /executor\[0\]\.concurrency: .*64/],
  [`${BUILT_IN}concurrency = 1\nargs = ["--concurrency", "1"]`, /concurrency: is also given as --concurrency/],
  [`${BUILT_IN}concurrency = 1\nargs = ["--concurrency=2"]`, /concurrency: is also given as --concurrency/],
  [`${OWN}concurrency = 2`, /concurrency: .* sets its slots itself/],
  [`${BUILT_IN}command = ["x"]\nconcurrency = 2`, /concurrency: .* sets its slots itself/],
  ['[[executor]]\nname = "remotion"\nconcurrency = 2', /concurrency: applies only to .*"ffmpeg"/],
])('refuses %j', (text, message) => {
  expect(() => checkConfig(text, PLACES)).toThrow(message);
});

test('a task keeps its timeout beside a broker that runs already', () => {
  const text = '[broker]\nenabled = false\n[[task]]\nname = "t"\ncommand = ["x"]\ntimeout_sec = 5';
  expect(checkConfig(text, PLACES).task[0].timeout_sec).toBe(5);
});

import { writeRunnerMessage } from '@reelhost/bencher-protocol';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { measuresOf, terminalOf } from './results.js';
import { iteration } from './world.test-kit.js';

const LIMIT = 16_384;
const sent = (result, config = {}) =>
  writeRunnerMessage(terminalOf('job', JSON.stringify(result), measuresOf({ config }), LIMIT));
const one = (changes, config?: object) => JSON.parse(sent({ iterations: [iteration(changes)] }, config));
const long = `head${'x'.repeat(LIMIT)}tail`;
const truncated = expect.stringMatching(/^headx+\n\[truncated by reelhost\]\nx+tail$/);

test('long logs are truncated, but output with metrics that is too long fails the job', () => {
  expect(one({ stderr: long })).toMatchObject({ event: 'completed', results: [{ stdout: '42', stderr: truncated }] });
  expect(one({ stdout: long, stdoutTruncated: true, files: [{ path: 'r', text: '7' }] })).toMatchObject({
    event: 'completed',
    results: [{ stdout: truncated, output: { r: '7' } }],
  });
  for (const changes of [{ stdout: long }, { stdoutTruncated: true }, { files: [{ path: 'r', text: long }] }]) {
    expect(one(changes)).toMatchObject({ event: 'failed', error: expect.stringContaining('too large') });
  }
});

test('every message fits, and a completed one has its stdout whole', () => {
  const text = fc
    .tuple(fc.constantFrom('x', '\0', '"', '😀'), fc.nat(6_000))
    .map(([unit, count]) => unit.repeat(count));
  fc.assert(
    fc.property(text, text, fc.nat(5), fc.option(text, { freq: 2 }), (stdout, stderr, count, message) => {
      const wire = sent({
        iterations: Array(count).fill(iteration({ stdout, stderr })),
        failure: message && { message },
      });
      expect(Buffer.byteLength(wire)).toBeLessThanOrEqual(LIMIT);
      const { event, results } = JSON.parse(wire);
      if (event === 'completed') expect(results.map((each) => each.stdout ?? '')).toEqual(Array(count).fill(stdout));
    }),
    { seed: 1, numRuns: 40 },
  );
});

test('build time and file sizes replace the output, and files of one name stay apart', () => {
  const files = ['/a/app', '/b/app', '/b/lib'].map((path, bytes) => ({ path, bytes }));
  const { results } = one(
    { durationMs: 3_141, files },
    { entrypoint: ['make'], cmd: ['é'.repeat(600)], build_time: true, file_size: true },
  );
  expect(Object.values(results[0].output).map((text) => JSON.parse(text))).toEqual([
    {
      [`make ${'é'.repeat(509)}`]: { 'build-time': { value: 3.14 } },
      '/a/app': { 'file-size': { value: 0 } },
      '/b/app': { 'file-size': { value: 1 } },
      lib: { 'file-size': { value: 2 } },
    },
  ]);
});

test('a failed iteration reports no build time, and its stdout is not parsed instead', () => {
  const failure = { exitCode: 2, durationMs: 400, files: [{ path: 'app', bytes: 5 }] };
  const config = { cmd: ['make'], build_time: true };
  expect(one(failure, config).results).toEqual([{ exit_code: 2, stdout: '42', output: {} }]);
  expect(one({ ...failure, stderr: long }, config).results[0].output).toEqual({});
  expect(one(failure, { ...config, file_size: true }).results[0].output).toEqual({
    'metrics.json': '{"app":{"file-size":{"value":5}}}',
  });
});

test('a result of another shape fails the job', () => {
  expect(JSON.parse(sent(null))).toMatchObject({ event: 'failed', results: [] });
});

test.each([
  ['timeout', 'job_timeout'],
  ['exit_code', undefined],
  ['memory_limit', undefined],
])('the failure %s has the error code %s, however long the output is', (code, errorCode) => {
  for (const iterations of [[iteration()], [iteration({ stdout: long })], Array(2_000).fill(iteration())])
    expect(JSON.parse(sent({ iterations, failure: { code, message: 'why' } })).error_code).toBe(errorCode);
});

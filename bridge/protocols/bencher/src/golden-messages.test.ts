import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { readServerMessage, readServerVersion, writeRunnerMessage } from './index.js';

const job = '6f1c2b1e-0d0a-4a55-9a0e-3f6f0c1f7a11';
const golden = (name) => readFileSync(new URL(`../corpus/${name}.json`, import.meta.url));
const read = (value) => readServerMessage(Buffer.from(JSON.stringify(value)));
const empty = { exit_code: 0, stdout: '', stderr: '' };
const plain = JSON.parse(golden('server/job'));

test.each([
  ['ready', { poll_timeout: 55 }],
  [
    'paused',
    { reasons: [{ kind: 'maintenance', marker: true, lock: false }], since: '2026-12-27T07:00:00Z', poll_timeout: 30 },
  ],
  ['running', {}],
  ['heartbeat', {}],
  ['completed', { job, results: [{ ...empty, stdout: '{"a":{"latency":{"value":1}}}' }] }],
  ['completed.files', { job, results: [{ ...empty, output: { '/out/r.json': '{}' } }] }],
  ['failed', { job, results: [empty, { ...empty, exit_code: 1, stderr: 'boom\n' }], error: 'exit code 1' }],
  ['canceled', { job }],
])('writes %s', (name, fields) => {
  expect(writeRunnerMessage({ event: name.split('.')[0], ...fields })).toBe(
    JSON.stringify(JSON.parse(golden(`runner/${name}`))),
  );
});

test.each([
  ['ack', { job }],
  ['ack.bare', {}],
  ['no_job', {}],
  ['cancel', {}],
  ['update', { version: '0.6.13' }],
  [
    'job',
    {
      uuid: job,
      spec: { sandbox: undefined, memory: 536_870_912 },
      config: plain.config,
      oci_token: 'FIXTURE.pull.token',
    },
  ],
  [
    'job.full',
    {
      spec: { sandbox: 'firecracker', network: true, disk: Number.MAX_SAFE_INTEGER },
      config: {
        entrypoint: ['/bin/sh', '-c'],
        cmd: ['make bench'],
        env: { CI: 'true' },
        file_paths: ['/out/r.json'],
        build_time: true,
        iter: 3,
        allow_failure: true,
      },
    },
  ],
])('reads %s', (name, fields) => {
  expect(readServerMessage(golden(`server/${name}`))).toMatchObject({ event: name.split('.')[0], ...fields });
});

test.each([
  ['0.5.99', false, false],
  ['0.6.9', false, false],
  ['0.6.12', false, false],
  ['0.6.13', true, false],
  ['0.6.14', true, true],
  ['0.7.0-rc.1', true, true],
  ['1.0.0', true, true],
])('in version %s, failed is final: %s, and paused is known: %s', (version, isFailureFinal, knowsPaused) => {
  expect(readServerVersion(Buffer.from(JSON.stringify({ version })))).toMatchObject({ isFailureFinal, knowsPaused });
});

test.each(['', 'null', '{"version":6}', '{"version":"0.6"}', '{"version":"0.6.17x"}'])(
  '%j names no version',
  (text) => {
    expect(readServerVersion(Buffer.from(text))).toBeNull();
  },
);

test('half a surrogate pair is never sent', () => {
  expect(writeRunnerMessage({ event: 'failed', job, results: [], error: '\ud83d 😀' })).toContain('"\ufffd 😀"');
});

test('a job keeps its UUID whatever its fields hold, and other input is unknown', () => {
  const field = fc.constantFrom(...Object.keys(JSON.parse(golden('server/job.full')).config));
  fc.assert(
    fc.property(field, fc.jsonValue(), fc.uint8Array(), (name, value, bytes) => {
      expect(read({ ...plain, config: { ...plain.config, [name]: value } })).toMatchObject({ uuid: job });
      expect([read(value), readServerMessage(bytes)]).toEqual([{ event: 'unknown' }, { event: 'unknown' }]);
    }),
    { seed: 1 },
  );
});

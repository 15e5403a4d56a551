/**
 * Compares sdk/conformance/constants.json with the product. SDKs in other languages read that file. To write it anew:
 * `npx vitest run --config .config/vitest.config.ts sdk/protocol/src/constants.test.ts --update`.
 */

import { goldenMessages } from '@reelhost/conformance';
import { expect, it } from 'vitest';
import * as protocol from './index.js';
import { BROKER_FAILURES, ERROR_CODES, JSON_LIMITS } from './index.js';
import { DEFAULT_INSPECT_LIMIT, DEFAULT_JOB_TIMEOUT_MS, VALUE_LIMITS } from './limits.js';

const FILE = '../../conformance/constants.json';
const JOB_STATES = [
  'scheduled',
  'available',
  'executing',
  'retryable',
  'completed',
  'discarded',
  'cancelled',
] satisfies protocol.JobState[];
const SESSION_STATES = ['open', 'closing', 'closed', 'lost'] satisfies protocol.SessionState[];

/** `MAX_FRAME_BYTES_EXTENSION` becomes `max_frame_bytes` of reelhost.1. */
function limits(): Record<string, Record<string, unknown>> {
  const found: Record<string, Record<string, unknown>> = { v1: {}, 'reelhost.1': {} };
  for (const [name, value] of Object.entries({ ...protocol, DEFAULT_INSPECT_LIMIT, DEFAULT_JOB_TIMEOUT_MS }).sort()) {
    if (typeof value !== 'number' || !/^(MAX|DEFAULT)_/.test(name)) continue;
    const level = name.endsWith('_EXTENSION') ? 'reelhost.1' : 'v1';
    (found[level] as Record<string, unknown>)[name.replace(/_EXTENSION$/, '').toLowerCase()] = value;
  }
  const { maxDepth, maxValues, maxKeyBytes, maxIntegerDigits } = JSON_LIMITS;
  Object.assign(found['v1'] as object, {
    json_depth: maxDepth,
    json_values: maxValues,
    json_key_bytes: maxKeyBytes,
    json_integer_digits: maxIntegerDigits,
  });
  return found;
}

function types(direction: 'to-broker' | 'from-broker', level: string): string[] {
  const golden = goldenMessages(direction).filter(({ connection }) => connection === level);
  return [...new Set(golden.map(({ name }) => name.split('.')[0] as string))].sort();
}

it('has the limits, codes, states and types of the product', async () => {
  const codes = Object.entries(ERROR_CODES).map(([code, { fatal, retryable }]) => [code, { fatal, retryable }]);
  const failures = Object.entries(BROKER_FAILURES).map(([type, { retryable }]) => [type, { retryable }]);
  const constants = {
    limits: limits(),
    error_codes: Object.fromEntries(codes),
    broker_failures: Object.fromEntries(failures),
    job_states: JOB_STATES,
    session_states: SESSION_STATES,
    types: Object.fromEntries(
      (['to-broker', 'from-broker'] as const).map((direction) => [
        direction,
        { v1: types(direction, 'v1'), 'reelhost.1': types(direction, 'reelhost.1') },
      ]),
    ),
  };
  await expect(`${JSON.stringify(constants, null, 2)}\n`).toMatchFileSnapshot(FILE);
});

it('admits a value of 32 levels under VALUE_LIMITS, as every release and our broker do', () => {
  const nested = (levels: number): string => `${'['.repeat(levels - 1)}0${']'.repeat(levels - 1)}`;
  expect(protocol.checkJson(nested(32), VALUE_LIMITS)).toBeUndefined();
  expect(protocol.checkJson(nested(33), VALUE_LIMITS)).toBeDefined();
});

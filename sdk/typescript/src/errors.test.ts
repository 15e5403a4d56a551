import { refusingPort } from '@reelhost/fixtures/harness';
import { expect, it } from 'vitest';
import { describeFailure, TaskError } from './errors.js';

const failure = (thrown: unknown) => JSON.parse(describeFailure(thrown, true, 65_536));

it('names the reason of a failed fetch', async () => {
  const error = await fetch(`http://127.0.0.1:${await refusingPort()}`).catch((thrown) => thrown);
  expect(failure(error)).toMatchObject({ message: 'fetch failed', traceback: expect.stringContaining('ECONNREFUSED') });
});

it('keeps each cause once behind a long message, without its secrets', () => {
  const members = [new RangeError('https://a.example/b?sig=secret'), { message: 'busy', code: 429, token: 'secret' }];
  const cause = new AggregateError(members, 'all failed');
  cause.cause = new Error('x'.repeat(9_000), { cause });
  const { traceback } = failure(cause.cause);
  expect(traceback.match(/(?<=^Caused by: ).*/gm)).toEqual([
    'AggregateError: all failed',
    expect.stringContaining('RangeError: https://a.example/b'),
    'busy (429)',
  ]);
  expect(traceback).not.toContain('secret');
});

it('keeps a failure final although JSON cannot carry its details', () => {
  const thrown = new TaskError('declined', 'no funds', { final: true, details: { cents: 10n as never } });
  expect(failure(thrown)).toEqual({ type: 'declined', message: 'no funds', retryable: false, final: true });
});

it.each([
  [{ message: 'slow down' }, 'slow down'],
  [{ status: 429 }, 'an object without a message, with the keys [status]'],
  ['plain', 'plain'],
  [null, 'null'],
])('describes the thrown value %j', (thrown, message) => {
  expect(failure(thrown)).toEqual({ type: 'Error', message, traceback: expect.stringContaining('no stack') });
});

import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

function busyHost(options: object, attributes: object = { fileOps: ['stage'] }) {
  const h = new SharedHost({}, { resources: { gpu: 1 }, executors: { media: { uses: ['gpu'] } } });
  h.executor('media', {}, { sessions: 'host', attributes });
  h.executor('model');
  const holder = h.submit('model', options);
  expect(h.started()).toEqual([holder]);
  const send = (op: string): string => {
    h.ask('open_session', { session_id: op, task: 'media' });
    return h.submit('media', {}, { session_id: op, args: { op } });
  };
  return { h, holder, send };
}

it('a transfer passes an encode that waits for the GPU, and does not delay it', () => {
  const { h, holder, send } = busyHost({ uses: ['gpu'] });
  const [encode, transfer] = [send('ffmpeg'), send('stage')];
  expect(h.started()).toEqual([transfer]);
  expect(h.finish(holder)).toEqual([encode]);
});

it.each([
  ['for an exclusive job', { exclusive: true }, undefined],
  ['for the GPU if its executor does not list it', { uses: ['gpu'] }, {}],
])('a transfer waits %s', (_, options, attributes) => {
  const { h, holder, send } = busyHost(options, attributes);
  const transfer = send('stage');
  expect(h.started()).toEqual([]);
  expect(h.finish(holder)).toEqual([transfer]);
});

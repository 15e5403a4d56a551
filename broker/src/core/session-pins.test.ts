/** Pinned sources become copies before a job goes to an executor that does not know pins. */
import { expect, it, vi } from 'vitest';
import { CoreBench } from '../../tests/core-bench.js';

const TASK = 'reelbolt.video.compile.v1';

function pinnedSession(attributes = { knowsPins: true }) {
  const bench = new CoreBench();
  const client = bench.client();
  const ffmpeg = bench.worker([TASK], {}, { [TASK]: { sessions: 'host', attributes } });
  const waveform = bench.worker([TASK], {}, { [TASK]: { ops: ['waveform'] } });
  bench.request(client, 'open_session', { session_id: 's', task: TASK });
  bench.pinned.add('s');
  const enqueue = (op) => bench.enqueue(client, TASK, {}, { args: { op }, session_id: 's' });
  return { bench, client, ffmpeg, waveform, enqueue };
}

it.each([
  ['ffmpeg', { knowsPins: true }, 0],
  ['ffmpeg', {}, 1],
  ['close', {}, 0],
])('the op %s of an executor with %j needs %i rounds of copies', (op, attributes, rounds) => {
  const { bench, ffmpeg, enqueue } = pinnedSession(attributes);
  enqueue(op);
  expect([bench.unpins.length, bench.has(ffmpeg, 'execute')]).toEqual([rounds, rounds === 0]);
});

it("an executor's attributes are parsed once, and again only when it declares others", () => {
  const { bench, ffmpeg, enqueue } = pinnedSession();
  const parse = vi.spyOn(JSON, 'parse');
  const runOp = () => {
    enqueue('ffmpeg');
    bench.request(ffmpeg, 'succeeded', { ...bench.execute(ffmpeg), result: null });
  };
  for (let ops = 0; ops < 5; ops += 1) runOp();
  const parsed = parse.mock.calls.filter(([text]) => text === '{"knowsPins":true}');
  parse.mockRestore();
  expect([parsed.length, bench.unpins.length]).toEqual([1, 0]);

  bench.request(ffmpeg, 'register_tasks', { tasks: [TASK], declarations: { [TASK]: { sessions: 'host' } } });
  enqueue('ffmpeg');
  expect([bench.unpins.length, bench.has(ffmpeg, 'execute')]).toEqual([1, false]);
});

it("an added op starts after the session's pins have been copied", () => {
  const { bench, waveform, enqueue } = pinnedSession();
  enqueue('waveform');
  bench.pass(1_000);
  expect([bench.unpins.length, bench.has(waveform, 'execute')]).toEqual([1, false]);
  bench.unpins[0](null);
  expect(bench.has(waveform, 'execute')).toBe(true);
});

it('an added op fails if the copies of the pins do not fit, and the session goes on', () => {
  const { bench, client, ffmpeg, waveform, enqueue } = pinnedSession();
  const id = enqueue('waveform');
  bench.unpins[0]('ENOSPC');
  expect(bench.request(client, 'inspect', { what: 'job', id }).data).toMatchObject({
    state: 'discarded',
    error: { type: 'disk_full', retryable: true },
  });
  enqueue('ffmpeg');
  expect([bench.has(waveform, 'execute'), bench.has(ffmpeg, 'execute')]).toEqual([false, true]);
});

it('after an added op is cancelled, the next job waits for the copies, but does not fail with them', () => {
  const { bench, client, ffmpeg, enqueue } = pinnedSession();
  bench.request(client, 'cancel', { job_id: enqueue('waveform') });
  enqueue('stage');
  expect([bench.unpins.length, bench.has(ffmpeg, 'execute')]).toEqual([1, false]);
  bench.unpins[0]('EIO');
  expect(bench.has(ffmpeg, 'execute')).toBe(true);
});

it("the session's directory is not removed while a pin is being copied", () => {
  const { bench, client, waveform, enqueue } = pinnedSession();
  enqueue('waveform');
  bench.send(client, 'close_session', { session_id: 's' });
  bench.turn();
  expect(bench.has(client, 'session_closed')).toBe(false);
  bench.unpins[0](null);
  expect([bench.has(client, 'session_closed'), bench.has(waveform, 'execute')]).toEqual([true, false]);
});

it('a broker that was killed during the copies begins them again', () => {
  const { bench, enqueue } = pinnedSession();
  enqueue('waveform');
  bench.crash();
  const waveform = bench.worker([TASK], {}, { [TASK]: { ops: ['waveform'] } });
  bench.unpins[1](null);
  expect(bench.has(waveform, 'execute')).toBe(true);
});

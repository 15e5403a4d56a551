/** Whatever ends a job, ReelBolt's engine is not left waiting for an op. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { JOB, media, Rig, SESSION } from './rig.test-kit.js';

/** ReelBolt's gateway with one job. A cancel and `complete` release the waiting op; `fail` and `reject` do not. */
class Platform {
  rig = new Rig({ drainLimitMs: 5_000 }).atReelBolt().answered();
  waiting: { opId: string; op: string } | null = null;
  isOver = false;
  /** How the job ended, and whether an op waited shortly before. */
  end = '';
  #ops = 0;
  #read = 0;

  constructor() {
    this.rig.assign({ timeoutSec: 40, idleTimeoutSec: 10 });
  }

  ask(op: string): void {
    if (this.waiting !== null || this.isOver || this.rig.state.link.phase !== 'open') return;
    this.#ops += 1;
    this.waiting = { opId: `op-${this.#ops}`, op };
    this.rig.op(this.waiting.opId, op, { timeoutSec: 3_000 });
  }

  cancel(): void {
    if (this.isOver || this.rig.state.link.phase !== 'open') return;
    this.waiting = null;
    this.isOver = true;
    this.rig.gateway({ type: 'cancel', jobId: JOB, payload: { reason: 'user', graceSec: 10 } });
  }

  restartBridge(): void {
    if (this.rig.state.offers.size > 0 || this.rig.state.drain !== null) return;
    this.rig = this.rig.reborn().answered().brokerUp();
    this.#read = 0;
  }

  pass(seconds: number): void {
    for (let at = 0; at < 2 * seconds && !this.isOver; at += 1) {
      this.rig.sleep(500).input({ kind: 'timePassed' });
      this.listen();
    }
  }

  listen(): void {
    const { rig } = this;
    const { link } = rig.state;
    if (link.phase === 'dialling' || (link.phase === 'open' && link.successor !== null)) {
      // The gateway repeats the waiting op before it reads the next message.
      rig.answering = false;
      rig.welcome(this.isOver ? [] : [{ jobId: JOB, leaseEpoch: 1 }]);
      if (this.waiting !== null) rig.op(this.waiting.opId, this.waiting.op, { timeoutSec: 3_000 });
      rig.answer().answered();
    }
    for (const { message } of rig.sent.slice(this.#read)) {
      if (this.isOver) break;
      if (message.type === 'op.response' && message.payload.opId === this.waiting?.opId) {
        this.isOver = message.payload.ok && this.waiting.op === 'close';
        this.waiting = null;
      }
      if (message.type === 'complete') this.waiting = null;
      if (message.type === 'fail') this.end = message.payload.code;
      if (message.type === 'reject') this.end = 'reject';
      this.isOver ||= ['complete', 'fail', 'reject'].includes(message.type);
    }
    this.#read = rig.sent.length;
  }
}

const ref = { jobId: JOB, epoch: 1, localId: SESSION };
const EVENTS: Record<string, (platform: Platform) => unknown> = {
  op: (platform) => platform.ask('ffmpeg'),
  close: (platform) => platform.ask('close'),
  cancel: (platform) => platform.cancel(),
  restart: (platform) => platform.restartBridge(),
  second: (platform) => platform.pass(1),
  silence: (platform) => platform.pass(26),
  probed: ({ rig }) => rig.input({ kind: 'brokerProbed', jobId: JOB, epoch: 1, alive: true }),
  opened: ({ rig }) => rig.sessionOpened(),
  settled: ({ rig, waiting }) => rig.settled(waiting?.opId ?? ''),
  sessionLost: ({ rig }) => rig.input({ kind: 'sessionRefused', ref, why: 'lost', message: 'lost' }),
  sessionGone: ({ rig }) => rig.sessionGone(),
  executorGone: ({ rig }) => rig.input({ kind: 'runtimesChanged', runtimes: [] }),
  executorChanged: ({ rig }) => rig.input({ kind: 'runtimesChanged', runtimes: [media('8.0')] }),
  brokerGone: ({ rig }) => rig.input({ kind: 'brokerLost' }),
  pause: ({ rig }) => rig.input({ kind: 'pauseChanged', paused: !rig.state.paused }),
  stop: ({ rig }) => rig.input({ kind: 'stopRequested', reason: 'shutdown' }),
  // An offer ends with its connection, and a bridge that stops dials no more.
  cut: ({ rig }) => rig.state.offers.size === 0 && rig.state.drain === null && rig.closed(),
};

it('every op is answered before the fail or reject of its job [RB-JOB-09]', () => {
  const ends = new Set<string>();
  const event = fc.oneof(
    fc.constant('op'),
    fc.constantFrom(...Object.keys(EVENTS)),
    fc.constantFrom(...Object.keys(EVENTS)),
  );
  fc.assert(
    fc.property(fc.nat(2), fc.array(event, { maxLength: 12, size: 'max' }), (probedAt, events) => {
      const platform = new Platform();
      for (const name of [...events.slice(0, probedAt), 'probed', ...events.slice(probedAt)]) {
        EVENTS[name]?.(platform);
        platform.listen();
      }
      platform.pass(150);
      ends.add(platform.end);
      expect(platform.isOver).toBe(true);
      expect(platform.waiting).toBeNull();
    }),
    { seed: 1, numRuns: 400 },
  );
  expect([...ends]).toEqual(
    expect.arrayContaining(['reject', 'shutting_down', 'timeout', 'session_lost', 'executor_unavailable']),
  );
});

it('a cut-off op is answered with op_expired once it has stopped, right before the fail', () => {
  const stop = { kind: 'stopRequested', reason: 'shutdown' } as const;
  const rig = new Rig().atReelBolt().held().running('op-1').input(stop).mark().input(stop);
  expect(rig.types).toEqual([]);
  expect(rig.sessionGone().types.slice(0, 2)).toEqual(['op.response', 'fail']);
  expect(rig.of('op.response')).toMatchObject([{ payload: { opId: 'op-1', error: { code: 'op_expired' } } }]);
});

it('an op that comes before the accept runs after it', () => {
  const rig = new Rig().atReelBolt().assign().op('op-1').op('op-1');
  expect(rig.did('openSession')).toEqual([]);
  rig.mark().input({ kind: 'brokerProbed', jobId: JOB, epoch: 1, alive: true }).sessionOpened().settled('op-1');
  expect(rig.types).toEqual(['accept', 'op.response']);
  expect(rig.did('enqueueOp')).toHaveLength(1);
});

/**
 * Which executor gets which op, decided by the core alone. docs/reference/local-protocol.md, Ops have owners.
 */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CoreBench, type Sent } from '../../tests/core-bench.js';
import { opOf } from './jobs/job-contents.js';
import type { Job } from './model/job.js';
import type { Core } from './state.js';

const TASK = 'reelbolt.video.compile.v1';

type Hello = Record<string, unknown>;

/** An executor that serves every op that nobody lists. */
function general(
  bench: CoreBench,
  fields: Hello = {},
  declared: Record<string, unknown> = { sessions: 'host' },
): number {
  return bench.worker([TASK], fields, { [TASK]: declared });
}

/** An executor that lists its ops. */
function owner(bench: CoreBench, ops: readonly string[], fields: Hello = {}): number {
  return bench.worker([TASK], fields, { [TASK]: { ops, idempotent: true } });
}

/** Enqueues a job for an op, in a session or not. */
function enqueue(bench: CoreBench, client: number, op: string | undefined, session_id?: string): string {
  return bench.enqueue(client, TASK, {}, { args: op === undefined ? {} : { op }, session_id });
}

/** The op of the order that a connection has, or undefined. */
function orderedOp(bench: CoreBench, connection: number): unknown {
  const order = bench.sent.get(connection)?.find(({ type }) => type === 'execute');
  return order === undefined ? undefined : (order['args'] as { op?: string }).op;
}

function fail(bench: CoreBench, connection: number, type: string): void {
  bench.request(connection, 'failed', { ...bench.execute(connection), error: { type } });
}

describe('an op goes to', () => {
  it.each([
    ['waveform', 'owner'],
    ['stage', 'general'],
    ['close', 'general'],
    ['transmogrify', 'general'],
    [undefined, 'general'],
  ])('%s: the %s executor', (op, expected) => {
    const bench = new CoreBench();
    const client = bench.client();
    const executors = { general: general(bench), owner: owner(bench, ['waveform']) };
    enqueue(bench, client, op);
    const ran = Object.entries(executors).filter(([, connection]) => bench.has(connection, 'execute'));
    expect(ran.map(([name]) => name)).toEqual([expected]);
  });
});

it.each([
  ['{"op":"stage"}', 'stage'],
  ['{"\\u006fp":"w\\u0061v"}', 'wav'],
  ['{"args":{"op":"stage"}}', ''],
  ['{"op":7}', ''],
  ['{}', ''],
])('the arguments %s name the op "%s"', (args, op) => {
  expect(opOf({} as Core, { op: null, args } as Job)).toBe(op);
});

it('a job waits for the busy executor that owns its op, and holds up no other job', () => {
  const bench = new CoreBench();
  const client = bench.client();
  const other = general(bench);
  const waveform = owner(bench, ['waveform']);
  enqueue(bench, client, 'waveform');
  enqueue(bench, client, 'waveform');
  enqueue(bench, client, 'stage');
  expect(orderedOp(bench, other)).toBe('stage');
  bench.request(other, 'succeeded', { ...bench.execute(other), result: {} });
  expect(bench.has(other, 'execute')).toBe(false);
  bench.request(waveform, 'succeeded', { ...bench.execute(waveform), result: {} });
  expect(orderedOp(bench, waveform)).toBe('waveform');
});

it('jobs that waited before any executor listed their op go to the right executors, the oldest first', () => {
  const bench = new CoreBench();
  const client = bench.client();
  const ops = ['stage', 'waveform', 'stage', 'waveform'];
  const jobs = ops.map((op) => enqueue(bench, client, op));
  const waveform = owner(bench, ['waveform'], { max_concurrency: 9 });
  const orders = (bench.sent.get(waveform) ?? []).filter(({ type }) => type === 'execute');
  expect(orders.map((order) => order['job_id'])).toEqual([jobs[1], jobs[3]]);
  expect(bench.status(client, jobs[0] as string)).toMatchObject({ state: 'available', attempt: 0 });
  const other = general(bench);
  expect(bench.take(other, 'execute')['job_id']).toBe(jobs[0]);
});

it('a pinned session stays with its process, except for the ops of owners', () => {
  const bench = new CoreBench();
  const client = bench.client();
  const pinned = general(bench, { runtime_id: 'pinned', pid: 7 }, {});
  bench.alive.add(7);
  const waveform = owner(bench, ['waveform']);
  const bystander = general(bench, { runtime_id: 'a' });
  bench.request(client, 'open_session', { session_id: 's', task: TASK });
  bench.request(bystander, 'unregister_tasks', { tasks: [TASK] });
  for (const [op, connection] of [
    ['waveform', waveform],
    ['stage', pinned],
    ['waveform', waveform],
    ['close', pinned],
  ] as const) {
    enqueue(bench, client, op, 's');
    expect(orderedOp(bench, connection), op).toBe(op);
    bench.request(connection, 'succeeded', { ...bench.execute(connection), result: {} });
    if (op === 'stage') bench.request(bystander, 'register_tasks', { tasks: [TASK] });
  }
});

describe('an op whose owner is disconnected', () => {
  it.each([
    ['died', (bench: CoreBench, waveform: number) => bench.disconnect(waveform)],
    [
      'withdrew',
      (bench: CoreBench, waveform: number) => bench.request(waveform, 'unregister_tasks', { tasks: [TASK] }),
    ],
  ])('waits for an owner that %s, and uses no attempt', (_, leave) => {
    const bench = new CoreBench();
    const client = bench.client();
    const other = general(bench);
    leave(bench, owner(bench, ['waveform']));
    const job = enqueue(bench, client, 'waveform');
    fail(bench, other, 'unsupported_op');
    expect(bench.status(client, job)).toMatchObject({ state: 'retryable', attempt: 0 });
    const back = owner(bench, ['waveform']);
    bench.pass(1_000);
    expect(orderedOp(bench, back)).toBe('waveform');
  });

  it('fails when the owner does not reconnect', () => {
    const bench = new CoreBench();
    const client = bench.client();
    const other = general(bench);
    bench.disconnect(owner(bench, ['waveform']));
    const job = enqueue(bench, client, 'waveform');
    let rounds = 0;
    for (; bench.status(client, job)['state'] !== 'discarded' && rounds < 99; rounds++) {
      fail(bench, other, 'unsupported_op');
      bench.pass(1_000);
    }
    expect(rounds).toBe(16);
    expect(bench.status(client, job)).toMatchObject({ errors: [{ type: 'unsupported_op' }], attempt: 1 });
  });

  it('waits after a restart of the broker too, because executors come back one by one', () => {
    const bench = new CoreBench();
    bench.crash();
    const client = bench.client();
    const other = general(bench);
    const job = enqueue(bench, client, 'waveform');
    fail(bench, other, 'unsupported_op');
    expect(bench.status(client, job)).toMatchObject({ state: 'retryable' });
  });

  it('an op that nobody ever had fails at once', () => {
    const bench = new CoreBench();
    const client = bench.client();
    const other = general(bench);
    owner(bench, ['waveform']);
    const job = enqueue(bench, client, 'transmogrify');
    fail(bench, other, 'unsupported_op');
    expect(bench.status(client, job)).toMatchObject({ state: 'discarded', errors: [{ type: 'unsupported_op' }] });
  });
});

it('property: no executor gets an op that another one owns, or that it does not have; each job runs once', () => {
  const names = ['stage', 'waveform', 'transcribe', 'close'];
  const list = fc.option(fc.uniqueArray(fc.constantFrom(...names), { minLength: 1 }), { nil: null });
  const step = fc.oneof(
    fc.record({ kind: fc.constant('enqueue' as const), op: fc.constantFrom(...names) }),
    fc.record({ kind: fc.constant('join' as const), ops: list }),
    fc.record({ kind: fc.constantFrom('finish' as const, 'leave' as const), who: fc.nat(9) }),
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (script) => {
      const bench = new CoreBench();
      const client = bench.client();
      const executors = new Map<number, readonly string[] | null>();
      const working = new Map<number, Sent>();
      const begun = new Set<unknown>();
      for (const step of script) {
        if (step.kind === 'enqueue') enqueue(bench, client, step.op);
        else if (step.kind === 'join') {
          executors.set(step.ops === null ? general(bench) : owner(bench, step.ops), step.ops);
        } else {
          const who = [...executors.keys()][step.who % Math.max(1, executors.size)];
          const order = who === undefined ? undefined : working.get(who);
          if (who === undefined) continue;
          if (order !== undefined) {
            const { reservation_id, execution_id } = order;
            working.delete(who);
            bench.request(who, 'succeeded', { reservation_id, execution_id, result: {} });
          } else if (step.kind === 'leave') {
            executors.delete(who);
            bench.disconnect(who);
          }
        }
        for (const [connection, ops] of executors) {
          if (!bench.has(connection, 'execute')) continue;
          const order = bench.take(connection, 'execute');
          const { op } = order['args'] as { op: string };
          const isOwned = [...executors.values()].some((others) => others?.includes(op) === true);
          expect(ops === null ? !isOwned : ops.includes(op)).toBe(true);
          expect(begun.has(order['job_id'])).toBe(false);
          begun.add(order['job_id']);
          working.set(connection, order);
        }
      }
    }),
    { numRuns: 50 },
  );
});

import { describe, expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

const HOUR_MS = 3_600_000;
const KEPT = { executors: { model: { keeps_ops: true } } };

class Host extends SharedHost {
  builtIn = this.startBuiltIn();

  constructor() {
    super({}, KEPT);
  }

  startBuiltIn(): number {
    return this.executor('media', {}, { sessions: 'host' });
  }

  startModel(ops = ['ffprobe']): number {
    return this.executor('media', { runtime_id: 'model' }, { ops });
  }

  restartBroker(): void {
    this.crash();
    this.builtIn = this.startBuiltIn();
  }

  op(op: string): string {
    return this.submit('media', {}, { args: { op } });
  }

  executorOf(id: string): number | undefined {
    this.started();
    return this.runs.get(id)?.connection;
  }
}

describe('the op of a supervised executor', () => {
  it.each<[string, (h: Host) => unknown]>([
    ['is given up', (h) => h.reload({ executors: { model: {} } })],
    ['is removed', (h) => h.reload({ executors: {} })],
    ['returns with another op', (h) => h.startModel(['waveform'])],
    ['returns with another task', (h) => h.executor('model')],
  ])('goes to the others when that executor %s, also after a restart of the broker', (_, release) => {
    const h = new Host();
    h.disconnect(h.startModel());
    const waiting = h.op('ffprobe');
    expect(h.started()).toEqual([]);
    release(h);
    expect(h.executorOf(waiting)).toBe(h.builtIn);
    h.restartBroker();
    expect(h.executorOf(h.op('ffprobe'))).toBe(h.builtIn);
  });

  it('goes to the others when that executor withdraws it and serves on', () => {
    const h = new Host();
    const model = h.startModel();
    h.request(model, 'register_tasks', { tasks: ['embed'] });
    h.request(model, 'unregister_tasks', { tasks: ['media'] });
    expect(h.executorOf(h.op('ffprobe'))).toBe(h.builtIn);
  });

  it('goes to the others when that executor withdraws all its tasks and does not stop after its jobs', () => {
    const h = new Host();
    const model = h.startModel();
    const running = h.submit('media', { timeout_ms: HOUR_MS }, { args: { op: 'ffprobe' } });
    h.started();
    h.request(model, 'unregister_tasks', { tasks: ['media'] });
    const id = h.op('ffprobe');
    h.pass(60_000);
    h.finish(running);
    h.pass(14_000);
    expect(h.started()).toEqual([]);
    h.pass(2_000);
    expect(h.executorOf(id)).toBe(h.builtIn);
  });

  it('goes to the others at once when that executor withdraws all its tasks and registers an empty list', () => {
    const h = new Host();
    const model = h.startModel();
    expect(h.executorOf(h.op('ffprobe'))).toBe(model);
    h.request(model, 'unregister_tasks', { tasks: ['media'] });
    h.request(model, 'register_tasks', { tasks: [] });
    expect(h.executorOf(h.op('ffprobe'))).toBe(h.builtIn);
  });

  it('stays when that executor returns without tasks, until it withdraws one of its earlier connection', () => {
    const h = new Host();
    h.disconnect(h.startModel());
    const model = h.worker([], { runtime_id: 'model' });
    h.request(model, 'unregister_tasks', { tasks: [] });
    h.request(model, 'register_tasks', { tasks: [] });
    const id = h.op('ffprobe');
    h.pass(60_000);
    expect(h.started()).toEqual([]);
    h.request(model, 'unregister_tasks', { tasks: ['media'] });
    h.request(model, 'register_tasks', { tasks: [] });
    expect(h.executorOf(id)).toBe(h.builtIn);
  });

  it.each([
    ['goes to the others when the same process returns without tasks', 'first', true],
    ['stays while a new process is connected without tasks', 'second', false],
  ])('%s', (_, instance_id, isFree) => {
    const h = new Host();
    h.executor('media', { runtime_id: 'model', instance_id: 'first' }, { ops: ['ffprobe'] });
    h.restartBroker();
    h.connect({ mode: 'worker', max_concurrency: 1, extensions: ['reelhost.1'], runtime_id: 'model', instance_id });
    const id = h.op('ffprobe');
    h.pass(14_000);
    expect(h.started()).toEqual([]);
    h.pass(2_000);
    expect(h.executorOf(id)).toBe(isFree ? h.builtIn : undefined);
  });

  it("is neither dropped nor added by another user who uses that executor's name as a runtime id", () => {
    const h = new Host();
    h.disconnect(h.startModel());
    h.disconnect(h.executor('media', { runtime_id: 'model', isForeign: true }, { ops: ['stage'] }));
    expect([h.executorOf(h.op('ffprobe')), h.executorOf(h.op('stage'))]).toEqual([undefined, h.builtIn]);
  });

  it('is not kept for a new executor with the name of a removed one', () => {
    const h = new Host();
    h.disconnect(h.startModel());
    h.reload({ executors: {} });
    h.reload(KEPT);
    h.restartBroker();
    expect(h.executorOf(h.op('ffprobe'))).toBe(h.builtIn);
  });

  it.each<[string, (h: Host, model: number) => unknown]>([
    ['a crash', (h, model) => h.disconnect(model)],
    [
      'an orderly stop',
      (h, model) => [h.request(model, 'unregister_tasks', { tasks: ['media'] }), h.disconnect(model)],
    ],
    [
      'a slow stop that its supervisor has asked for',
      (h, model) => {
        h.reload({ executors: { model: { keeps_ops: true, draining: true } } });
        h.request(model, 'unregister_tasks', { tasks: ['media'] });
        h.request(model, 'register_tasks', { tasks: [] });
        h.pass(60_000);
        h.disconnect(model);
        h.reload(KEPT);
      },
    ],
    ['a restart of the host', (h) => h.restartBroker()],
    [
      'a start after it was given up',
      (h, model) => [h.disconnect(model), h.reload({ executors: { model: {} } }), h.reload(KEPT)],
    ],
    [
      'a broker that ran without the policy',
      (h) => {
        h.policy = {};
        h.restartBroker();
        h.reload({});
        h.policy = KEPT;
        h.restartBroker();
      },
    ],
  ])('waits for that executor through %s, and holds up no other op', (_, leave) => {
    const h = new Host();
    leave(h, h.startModel());
    const id = h.op('ffprobe');
    h.pass(HOUR_MS);
    expect(h.executorOf(h.op('stage'))).toBe(h.builtIn);
    const waiting = { reason: 'executor', message: 'executor model, which serves the op ffprobe' };
    expect(h.job(id)).toMatchObject({ attempt: 0, waiting });
    const model = h.startModel();
    expect(h.executorOf(id)).toBe(model);
  });
});

it.each([
  [false, 'after'],
  [true, 'before'],
])('an unknown op fails with retryable %s %s the first registration of a supervised executor', (retryable) => {
  const h = new Host();
  if (!retryable) h.disconnect(h.executor('model'));
  const id = h.op('waveform');
  h.started();
  h.finish(id, 'failed', { error: { type: 'unsupported_op' } });
  expect(h.job(id)).toMatchObject({ state: 'discarded', error: { type: 'unsupported_op', retryable } });
});

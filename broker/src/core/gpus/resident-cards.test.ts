/** What happens if a resident executor, its jobs and the host's cards do not match. */
import { describe, expect, it } from 'vitest';
import { CardHost as Host } from '../../../tests/card-host.js';

const gib = (gpu_gib) => ({ gpu_gib });

function loadedHost(sizes, residents) {
  const h = new Host(sizes, residents);
  h.answer();
  h.workOff();
  return h;
}

describe("a job that asks for more than its executor's card has", () => {
  it.each([{ gpu: 1 }, gib(10)])('fails on an executor that uses %j, and the next job runs', (uses) => {
    const h = new Host([24, 80], { a: { uses } });
    h.allocate(1, 75);
    h.answer();
    h.workOff();
    h.programs = {};
    const [large, exact] = [h.use(gib(40), {}, 'a'), h.use(gib(24), {}, 'a')];
    expect(h.job(large).error).toMatchObject({
      type: 'no_resource',
      message:
        "it uses 40 GiB of one card, but executor a runs on GPU 0, which has 24 GiB; set gpu_gib = 40 in the executor's uses",
    });
    expect(h.where(exact)).toBe('0');
  });

  it('waits for another executor of its task that has a large card', () => {
    const h = loadedHost([24, 80], { a: {}, b: {} });
    h.register('b', 'a');
    const [first, second] = [h.use(gib(40), {}, 'a'), h.use(gib(40), {}, 'a')];
    expect(h.where(first, second)).toBe('1 -');
    expect(h.finish(first)).toEqual([second]);
  });

  it('fails also if it has caused the load, and the job behind it runs', () => {
    const h = loadedHost([24, 80], { a: { idle_stop_ms: 5_000 } });
    h.wait(10);
    h.exit('a');
    h.allocate(1, 30);
    const [large, next] = [h.submit('a', { uses: gib(40) }), h.submit('a')];
    h.started();
    expect(h.job(large).error?.type).toBe('no_resource');
    expect(h.load('a')).toEqual([next]);
  });

  it('is not judged by a card that has vanished', () => {
    const h = loadedHost([24, 24], { a: { uses: gib(24) }, b: { uses: gib(10) } });
    const running = h.use({}, {}, 'b');
    h.sizes = [24];
    h.wait(3);
    const job = h.use(gib(20), {}, 'b');
    h.sizes = [24, 24];
    expect([...h.wait(3), ...h.finish(running)]).toEqual([job]);
  });
});

describe('a resident executor whose size no card has', () => {
  it('causes queries only while a job waits for an executor, and that job says why', () => {
    const h = new Host([24], { a: { uses: gib(80) } });
    h.wait(30);
    expect(h.answered).toBe(1);
    expect(h.why(h.use({}, {}, 'a'))).toBe(
      "an executor that serves a; a cannot load, because it uses 80 GiB of one card, but this host's card has 24 GiB",
    );
    h.sizes = [24, 80];
    h.wait(3);
    expect(h.states).toBe('a loading');
  });

  it('loads by itself on a host whose cards appear late', () => {
    const h = new Host([], { a: {} });
    h.wait(5);
    h.sizes = [24];
    h.wait(3);
    expect(h.states).toBe('a loading');
  });
});

it('starts a resident executor again for a task that it may register late', () => {
  const h = loadedHost([24], { a: {} });
  const other = h.use();
  h.exit('a');
  h.wait(3);
  h.finish(other);
  const job = h.use({}, {}, 'late');
  h.wait(65);
  expect(h.states).toBe('a loading');
  h.load('a');
  expect(h.register('a', 'late')).toEqual([job]);
});

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { encodeChunks } from './schedule.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const chunks = Array.from({ length: 8 }, (_, index) => ({ index, gaps: [1] }));
const second = () => new Promise((resolve) => setTimeout(resolve, 1_000));

/** Hosts with one slot each. One takes `sec` for a chunk, and leaves after `stays` chunks. */
async function play(fleet, options = {}) {
  const hosts = fleet.map((host, at) => ({
    name: `h${at}`,
    sec: 10,
    stays: 99,
    header: () => 'A',
    isBusy: false,
    ...host,
  }));
  const fit = (avoid) => hosts.filter(({ name, stays }) => stays > 0 && !avoid.includes(name));
  const free = (avoid) => fit(avoid).filter(({ isBusy }) => !isBusy);
  const ledger = [];
  const encode = async ({ chunk: { index }, avoid, signal, onStart }) => {
    while (free(avoid).length === 0) await second().then(() => signal.throwIfAborted());
    const [host] = free(avoid);
    host.isBusy = true;
    ledger.push(index);
    onStart(host.name);
    for (let left = host.sec; left > 0 && !signal.aborted; left -= 1) await second();
    Object.assign(host, { isBusy: false, stays: host.stays - 1 });
    signal.throwIfAborted();
    return { index, file: '', host: host.name, header: host.header(index) };
  };
  const capacity = async (avoid) => ({ hosts: fit(avoid).length, freeSlots: free(avoid).length });
  const began = Date.now();
  const ended = encodeChunks({ chunks }, { capacity, encode }, options).then(
    (result) => ({ headers: result.map(({ header }) => header).join(''), sec: (Date.now() - began) / 1_000 }),
    (error) => ({ error: error.message }),
  );
  await vi.runAllTimersAsync();
  expect(hosts.filter(({ isBusy }) => isBusy)).toEqual([]);
  return { ...(await ended), ledger: ledger.sort() };
}

const finished = [0, 1, 2, 5].map((index) => ({ index, file: '', host: 'h0', header: 'A' }));

test('hosts with the same codec header encode each chunk once', async () => {
  expect(await play([{}, {}, {}])).toMatchObject({ headers: 'AAAAAAAA', ledger: [0, 1, 2, 3, 4, 5, 6, 7] });
});

test('a resumed video encodes only what is missing, unless the encoder has changed', async () => {
  expect((await play([{}], { finished })).ledger).toEqual([3, 4, 6, 7]);
  expect((await play([{ header: () => 'B' }], { finished })).headers).toBe('BBBBBBBB');
});

test('an idle host takes over from a slow one', async () => {
  const { ledger, sec } = await play([{ sec: 1_000 }, {}]);
  expect(ledger).toEqual([0, 0, 1, 2, 3, 4, 5, 6, 7]);
  expect(sec).toBeLessThan(100);
});

test('a host with another header is used only once the others have left', async () => {
  const other = { header: () => 'B', sec: 15 };
  expect((await play([{}, {}, other])).headers).toBe('AAAAAAAA');
  expect((await play([{ stays: 3 }, other])).headers).toBe('BBBBBBBB');
});

test.each([1, 3])('codec headers that vary with the input end the chunked encode (%i hosts)', async (count) => {
  const { error } = await play(Array(count).fill({ header: (index) => (index < 5 ? 'A' : 'B') }));
  expect(error).toContain('different codec headers');
});

test('a failed chunk stops the others', async () => {
  const header = () => {
    throw new Error('bad input');
  };
  expect((await play([{ header }, { sec: 1_000 }])).error).toBe('bad input');
});

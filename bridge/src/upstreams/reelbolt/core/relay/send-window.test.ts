import { expect, test } from 'vitest';
import { SendWindow } from './send-window.js';

/** Fills the window for 20 s on a link with an endless buffer. Returns the share of the link used, and the worst delay. */
function fill(bytesPerMs: (now: number) => number, roundTripMs: number, judgedFrom = 2_000) {
  const window = new SendWindow();
  const pongs = [];
  let [freeAt, busyMs, worstMs] = [0, 0, 0];
  const send = (bytes, now) => {
    freeAt = Math.max(freeAt, now) + bytes / bytesPerMs(now);
    window.count(bytes, now);
    const mark = window.duePing(now);
    if (mark !== null) pongs.push({ mark, at: freeAt + roundTripMs });
  };
  send(200, 0);
  for (let now = 0; now < 20_000; now += 1) {
    while (pongs[0]?.at <= now) window.acknowledge(pongs.shift().mark, now);
    while (window.room(now) > 0) send(Math.min(32_768, Math.max(1_024, window.room(now))), now);
    const mark = window.duePing(now);
    if (mark !== null) pongs.push({ mark, at: Math.max(freeAt, now) + roundTripMs });
    if (now < judgedFrom) continue;
    worstMs = Math.max(worstMs, freeAt - now);
    busyMs += Math.min(1, Math.max(0, freeAt - now));
  }
  return { share: busyMs / (20_000 - judgedFrom), worstMs };
}

test.each([
  [0.5, 40],
  [1, 20],
  [10, 30],
  [10, 150],
  [40, 20],
])('at %d Mbit/s and %d ms it uses the link, and a heartbeat waits under 0.2 s', (mbits, roundTripMs) => {
  const { share, worstMs } = fill(() => mbits * 125, roundTripMs);
  expect(share).toBeGreaterThan(0.8);
  expect(worstMs).toBeLessThan(200);
});

test('it follows a link that becomes slow', () => {
  expect(fill((now) => (now < 3_000 ? 12_500 : 125), 20, 8_000).worstMs).toBeLessThan(200);
});

test('an unrequested pong does not open the window, and the pong for the latest ping does', () => {
  const window = new SendWindow();
  const marks = [8_192, 8_192].map((bytes) => {
    window.count(bytes, 0);
    return window.duePing(0);
  });
  for (const mark of [Number.NaN, 1e9, 5]) window.acknowledge(mark, 1);
  expect(window.room(1)).toBe(0);
  window.acknowledge(marks[1], 1);
  expect(window.room(1)).toBeGreaterThan(0);
});

import { expect, it } from 'vitest';
import { parseDelay, parseDurationMs, parsePast, parseStart, parseTimeout } from './flag-values.js';

const NOW = new Date(2026, 11, 31, 21, 30);

it.each([
  ['22:00', new Date(2026, 11, 31, 22, 0)],
  ['21:30', new Date(2027, 0, 1, 21, 30)],
  ['8:05:30', new Date(2027, 0, 1, 8, 5, 30)],
  ['tomorrow 23:00', new Date(2027, 0, 1, 23, 0)],
  ['today 21:00', new Date(2026, 11, 31, 21, 0)],
  ['2027-02-28', new Date(2027, 1, 28)],
  ['2027-03-01T08:30:00+02:00', new Date(Date.UTC(2027, 2, 1, 6, 30))],
])('reads the start time %s', (text, moment) => {
  expect(parseStart(text, NOW)).toEqual(moment);
});

it.each(['', '25:00', '22:60', '22', '2027-02-30', '2027-13-01', 'soon'])('refuses the start time "%s"', (text) => {
  expect(() => parseStart(text, NOW)).toThrow('Write it like');
});

it('reads a delay in either form, and a timeout that may be absent', () => {
  expect([parseDelay('2h'), parseDelay('22:00')]).toEqual([7_200_000, expect.any(Date)]);
  expect(['48h', 'none', '0'].map(parseTimeout)).toEqual([
    172_800_000,
    Number.POSITIVE_INFINITY,
    Number.POSITIVE_INFINITY,
  ]);
  expect(() => parseTimeout('48')).toThrow('or none');
});

it('adds the parts of a duration', () => {
  expect(['1d12h', '1h30m', '1m0.5s', '1m5ms'].map(parseDurationMs)).toEqual([129_600_000, 5_400_000, 60_500, 60_005]);
  expect(parsePast('1h30m', NOW)).toEqual(new Date(2026, 11, 31, 20, 0));
  expect(parsePast('99999d', NOW).getFullYear()).toBe(1927);
  for (const text of ['', '1h30', 'h', '0h0m', '1h 30m', '-1h'])
    expect(() => parseDurationMs(text)).toThrow('like 90s');
});

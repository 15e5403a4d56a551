import { describe, expect, it } from 'vitest';
import { keepsAwake, NO_GUEST, whyClosed } from './guest.js';
import { isWorkTime, nextWorkTime, parseWorkHours } from './work-hours.js';

const hours = (...texts: string[]) => texts.flatMap((text) => parseWorkHours(text) ?? []);
const at = (text: string): number => Date.parse(text);

describe('hours of work', () => {
  it.each([
    // 2026-12-18 is a Friday.
    ['Mon-Fri 18:00-08:00', '2026-12-18T17:59:59Z', false],
    ['Mon-Fri 18:00-08:00', '2026-12-18T18:00:00Z', true],
    ['Mon-Fri 18:00-08:00', '2026-12-19T07:59:00Z', true],
    ['Mon-Fri 18:00-08:00', '2026-12-19T08:00:00Z', false],
    ['Mon-Fri 18:00-08:00', '2026-12-20T20:00:00Z', false],
    ['Sun 22:00-06:00', '2026-12-21T05:59:00Z', true],
    ['Sat,Sun', '2026-12-20T23:59:00Z', true],
    ['Sat-Mon', '2026-12-21T00:00:00Z', true],
    ['22:00-06:00', '2026-12-23T23:00:00Z', true],
    ['22:00-24:00', '2026-12-24T00:00:00Z', false],
  ])('%s at %s: %s', (text, moment, isOpen) => {
    expect(isWorkTime(hours(text), at(moment), 'UTC')).toBe(isOpen);
  });

  it('follow the current time zone of the computer', () => {
    const night = hours('22:00-06:00');
    const moment = at('2026-12-18T22:30:00Z');
    expect(isWorkTime(night, moment, 'Europe/Berlin')).toBe(true);
    expect(isWorkTime(night, moment, 'America/New_York')).toBe(false);
  });

  it.each([
    ['Mon-Fri 18:00-08:00', '2026-12-19T09:30:20Z', 'UTC', '2026-12-21T18:00:00.000Z'],
    // In the night of 2026-03-29 Berlin loses an hour, in that of 2026-10-25 it gains one.
    ['Sun 18:00-20:00', '2026-03-28T20:00:00Z', 'Europe/Berlin', '2026-03-29T16:00:00.000Z'],
    ['Sun 18:00-20:00', '2026-10-24T20:00:00Z', 'Europe/Berlin', '2026-10-25T17:00:00.000Z'],
  ])('%s after %s in %s begin at %s', (text, moment, zone, next) => {
    expect(new Date(nextWorkTime(hours(text), at(moment), zone) ?? 0).toISOString()).toBe(next);
  });

  it.each(['', '8-17', 'Mon-Fri 18:00', 'Mon Tue', 'Funday', '25:00-26:00', '10:00-10:00', 'Mon-Fri 08:60-09:00'])(
    '"%s" is refused',
    (text) => expect(parseWorkHours(text)).toBeNull(),
  );
});

describe('a guest', () => {
  const rules = { ...NO_GUEST, hours: ['18:00-08:00'], away_min: 5, on_battery: 'pause' as const };
  const evening = { wallMs: at('2026-12-18T20:00:00Z'), timeZone: 'UTC', idleMs: 300_000, onBattery: false };

  it.each([
    ['nobody is there', {}, null],
    ['somebody was there four minutes ago', { idleMs: 240_000 }, 'in_use'],
    ['nobody can be there', { idleMs: Number.POSITIVE_INFINITY }, null],
    ['it cannot tell', { idleMs: null }, 'presence_unknown'],
    ['this host is on battery', { onBattery: true }, 'on_battery'],
    ['there is no battery', { onBattery: null }, null],
    ['the clock jumped to noon', { wallMs: at('2026-12-18T12:00:00Z') }, 'outside_hours'],
  ])('%s', (_, change, code) => {
    expect(whyClosed(rules, { ...evening, ...change })?.code ?? null).toBe(code);
    expect(whyClosed(NO_GUEST, { ...evening, ...change })).toBeNull();
  });

  it.each([
    ['work runs', {}, { onBattery: null }, false, true, true],
    ['nothing runs', {}, { onBattery: null }, false, false, false],
    ['it runs on battery', {}, { onBattery: true }, false, true, false],
    ['running work is held', {}, { onBattery: false }, true, true, false],
    ['running work finishes', { running_work: 'finish' as const }, { onBattery: false }, true, true, true],
  ])('keeps the computer awake: %s', (_, change, facts, isClosed, isBusy, expected) => {
    expect(keepsAwake({ ...NO_GUEST, stay_awake: true, ...change }, facts, isClosed, isBusy)).toBe(expected);
    expect(keepsAwake({ ...NO_GUEST, ...change }, facts, isClosed, isBusy)).toBe(false);
  });
});

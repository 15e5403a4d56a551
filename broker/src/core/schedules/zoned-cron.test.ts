/** The changes of the clocks are those that `zdump -v -c 2026,2028 ZONE` prints. */
import { expect, it } from 'vitest';
import { SharedHost } from '../../../tests/shared-host.js';
import { parseCron } from './cron.js';
import { zonedAtOrAfter, zonedAtOrBefore } from './zoned-cron.js';

it.each([
  ['Europe/Berlin', '30 2 * * *', '03-28T01:30 03-29T01:00 03-30T00:30'],
  ['Europe/Berlin', '30 2 * * *', '10-24T00:30 10-25T00:30 10-26T01:30'],
  ['Europe/Berlin', '0 3 * * *', '10-24T01:00 10-25T02:00 10-26T02:00'],
  ['Europe/Berlin', '30 * * * *', '10-25T00:30 10-25T01:30 10-25T02:30'],
  ['Europe/Berlin', '30 * * * *', '03-29T00:30 03-29T01:30'],
  ['Europe/Berlin', '*/30 1-3 * * *', '10-24T23:30 10-25T00:00 10-25T00:30 10-25T01:00 10-25T01:30 10-25T02:00'],
  ['Europe/Berlin', '*/30 2 * * *', '03-28T01:30 03-30T00:00'],
  ['Europe/Berlin', '0 */2 * * *', '10-24T22:00 10-25T00:00 10-25T01:00 10-25T03:00'],
  ['America/New_York', '0 9 1 1,7,12 *', '01-01T14:00 07-01T13:00 12-01T14:00'],
  ['Australia/Lord_Howe', '15 2 * * *', '10-02T15:45 10-03T15:30 10-04T15:15'],
  ['Asia/Kathmandu', '0 0 * * 1', '01-04T18:15 01-11T18:15'],
])('%s, %s fires at %s UTC', (zone, expression, list) => {
  const cron = parseCron(expression);
  const times = list.split(' ').map((time) => Date.parse(`2026-${time}Z`));
  expect(times.map((at) => zonedAtOrAfter(cron, zone, at))).toEqual(times);
  expect(times.slice(0, -1).map((at) => zonedAtOrAfter(cron, zone, at + 1))).toEqual(times.slice(1));
  expect(times.map((at) => zonedAtOrBefore(cron, zone, at + 600_000, times[0]))).toEqual(times);
});

it('a cron with fixed times does not fire again in a repeated hour', () => {
  // Berlin has 02:00 to 03:00 twice, from 00:00 UTC and from 01:00 UTC. So 01:45 UTC is the second 02:45.
  const next = zonedAtOrAfter(parseCron('15,45 1-3 * * *'), 'Europe/Berlin', Date.parse('2027-10-31T01:19Z'));
  expect(next).toBe(Date.parse('2027-10-31T02:15Z'));
});

it('a schedule keeps its zone over a restart, and shows its definition', () => {
  const h = new SharedHost();
  const definition = {
    task: 't',
    args: { n: 1 },
    cron: '0 3 * * *',
    timezone: 'Europe/Berlin',
    options: { priority: 2 },
  };
  h.ask('schedule', definition);
  h.crash(Date.parse('2026-07-01T12:00Z') - h.wall);
  h.pass(10);
  const [shown] = h.ask('inspect', { what: 'schedules' }).data;
  expect(shown).toMatchObject({
    ...definition,
    last_at: Date.parse('2026-07-01T01:00Z'),
    next_at: Date.parse('2026-07-02T01:00Z'),
  });
  expect(h.job(shown.last_job_id).priority).toBe(2);
});

it.each(['BST', 'ist', 'CST', 'AST'])('%s is refused as a zone, because several places use it', (timezone) => {
  expect(() => new SharedHost().ask('schedule', { task: 't', cron: '0 3 * * *', timezone })).toThrow('an IANA name');
});

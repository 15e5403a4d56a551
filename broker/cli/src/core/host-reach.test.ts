import { expect, it } from 'vitest';
import { withoutBroker, withoutFfmpeg } from './host-reach.js';

it.each([
  [{}, 'start host'],
  [{ wants: 'know' }, 'no host'],
  [{ wants: 'wait' }, 'wait'],
  [{ wants: 'wait', isLate: true }, 'no host'],
  ...['start', 'wait', 'know'].flatMap((wants) => [
    [{ wants, isUpRunning: true }, 'wait'],
    [{ wants, isUpRunning: true, isLate: true }, 'broker away'],
  ]),
  [{ ownHost: 'running' }, 'wait'],
  [{ ownHost: 'running', isUpRunning: true, isLate: true }, 'start failed'],
  [{ ownHost: 'failed' }, 'start failed'],
  [{ ownHost: 'killed', isLate: true }, 'start over'],
  [{ ownHost: 'not needed' }, 'forget own host'],
  [{ ownHost: 'not needed', isLate: true }, 'start failed'],
])('without a broker, %j leads to: %s', (seen, action) => {
  expect(withoutBroker({ wants: 'start', isUpRunning: false, ownHost: 'none', isLate: false, ...seen })).toBe(action);
});

it.each([
  [{ isPastGrace: true }, 'wait'],
  [{ isLate: true }, 'fail'],
  [{ executor: 'unlisted' }, 'wait'],
  [{ executor: 'unlisted', isPastGrace: true }, 'fail'],
  [{ ownHost: 'failed' }, 'fail'],
  [{ executor: 'unusable' }, 'end host'],
  [{ executor: 'unusable', isOnDemand: false }, 'fail'],
  [{ fault: { isAtStart: true } }, 'end host'],
  [{ fault: { isAtStart: false }, executor: 'unusable' }, 'fail'],
  [{ isStopping: true, executor: 'unusable' }, 'wait'],
  [{ isStopping: true, isPastGrace: true }, 'submit'],
  [{ isStopping: true, isWithinJob: true }, 'submit'],
])('without ffmpeg, %j leads to: %s', (seen, action) => {
  expect(withoutFfmpeg({ executor: 'starting', isOnDemand: true, ownHost: 'none', ...seen })).toBe(action);
});

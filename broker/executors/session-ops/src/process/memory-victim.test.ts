import { expect, it } from 'vitest';
import { type Candidate, chooseVictim } from './memory-victim.js';
import { breachError } from './resource-errors.js';

function program(bytes: number, startedAt: number, restart: object = {}): Candidate {
  return { bytes, startedAt, isCompetitor: true, restart: { restartedAt: undefined, canWait: true, ...restart } };
}

const RESTARTED = program(900, 15, { restartedAt: 10 });

it.each([
  ['the largest if no job has started over', [program(900, 10), program(200, 20)], 900],
  ['the largest that began after a restart', [program(500, 5), RESTARTED, program(200, 20), program(100, 30)], 200],
  ["one that began during the restarted job's probe", [RESTARTED, program(200, 12)], 200],
  ['the largest if none began later', [program(500, 5), RESTARTED], 900],
  ['the largest if the later one has exited', [program(500, 5), RESTARTED, program(0, 20)], 900],
  ['the largest if the later one cannot wait', [RESTARTED, program(200, 20, { canWait: false }), program(9, 30)], 900],
  ['the largest if the later one never starts over', [RESTARTED, { bytes: 200, startedAt: 20 }], 900],
  ['the later of two restarted jobs', [RESTARTED, program(200, 20, { restartedAt: 19 })], 200],
  ['one that began after both restarted jobs', [program(9, 2, { restartedAt: 1 }), RESTARTED, program(200, 20)], 200],
  ["a restarted job before a gateway's older op", [{ bytes: 950, startedAt: 5, isCompetitor: true }, RESTARTED], 900],
  ['a restarted job before an older one that cannot wait', [program(950, 5, { canWait: false }), RESTARTED], 900],
  ['the largest if it is older and can wait', [program(950, 5), RESTARTED], 950],
  ['the largest if it is older and nobody waits for it', [{ bytes: 950, startedAt: 5 }, RESTARTED], 950],
  ['the largest if it began later and cannot wait', [RESTARTED, program(950, 20, { canWait: false })], 950],
])('the shared bound kills %s', (_, programs, bytes) => {
  expect(chooseVictim(programs)?.bytes).toBe(bytes);
});

it('the error calls a program the largest only if it was', () => {
  const breach = { bound: 'memory', used: 2, allowed: 1, isShared: true } as const;
  expect(breachError('ffmpeg', breach, 'ffmpeg').message).toContain('ffmpeg was the largest');
  const { message, details } = breachError('ffmpeg', { ...breach, sparesLarger: true }, 'ffmpeg');
  expect(message).toMatch(/^ffmpeg made room for a larger program that began earlier.*concurrency/);
  expect(message).not.toContain('largest');
  expect(details).toEqual({ reason: 'shared_bound' });
});

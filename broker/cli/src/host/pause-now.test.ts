import { expect, it } from 'vitest';
import { describeEffect, effectOf } from './pause-now.js';

const job = (digit: string, what: string, more = {}) => ({
  id: digit.repeat(32),
  from: 'local',
  what,
  ops: [],
  ...more,
});
const remote = (digit: string, from: string, what: string) => ({ id: digit.repeat(32), from, what });

it('classifies each job by what the pause did to it', () => {
  const [podcast, benchmark, pull] = [
    remote('a', 'gateway', 'Podcast 12'),
    remote('b', 'bencher', 'benchmark'),
    remote('c', 'bencher', 'pull'),
  ];
  const partly = { stage: 'partly paused', detail: 'no permission to suspend sudo' };
  const running = [
    job('1', 'make', { suspended: true }),
    job('2', 'sudo make', { ops: [{ progress: partly }] }),
    job('3', 'waits for the fleet', { isIdle: true }),
    // Its op is still being stopped.
    job('a', 'video.compile', { from: 'gateway', suspended: true }),
  ];
  const effect = effectOf(
    { jobs: [podcast, benchmark, pull], modelRequests: 2 },
    { jobs: [pull], modelRequests: 0 },
    running,
    1,
  );
  expect(describeEffect(effect, false).map((line) => line.replace(/^ {2}\w+ {2}/, '  '))).toEqual([
    'Suspended 1 job. Suspended jobs keep their memory, also on a GPU.',
    '  make',
    'Anything that they started through a daemon (docker run) is not suspended.',
    'Handed 1 job back to the gateway.',
    '  Podcast 12',
    'Stopped 1 job of Bencher, which will show as failed there.',
    '  benchmark',
    'Aborted 2 model requests.',
    'The work of 1 ended job still runs.',
    'Could not suspend 2 jobs, still running:',
    '  sudo make',
    '    no permission to suspend sudo',
    '  pull',
    'Containers, third-party executors and tasks with ignore_pause are not suspended.',
    'To wait: reelhost pause --now --wait. To end a job: reelhost cancel ID',
  ]);
});

it('speaks only of jobs when all are suspended', () => {
  const none = { jobs: [], modelRequests: 0 };
  const effect = effectOf(none, none, [job('1', 'docker run image', { suspended: true })], 0);
  expect(describeEffect(effect, false).slice(2)).toEqual([
    'Anything that they started through a daemon (docker run) is not suspended.',
    'No job runs now.',
    'Suspended jobs are not finished. They continue when the pause ends.',
  ]);
  expect(describeEffect(effectOf(none, none, [], 0), false)).toEqual(['No job runs now.']);
});

it('shows a job under its name, and keeps the task in `what`', () => {
  const none = { jobs: [], modelRequests: 0 };
  const effect = effectOf(none, none, [job('1', 'publish', { name: 'talk.mov', suspended: true })], 0);
  expect(effect.suspended).toMatchObject([{ what: 'publish', name: 'talk.mov' }]);
  expect(describeEffect(effect, false)[1]).toBe('  11111111  talk.mov');
});

const at = (minute: number): string => new Date(2027, 0, 15, 10, minute).toISOString();
const compile = { ...remote('a', 'gateway', 'Podcast 12'), resumeBy: at(15), finishBy: at(42) };

it('says how long a job that nobody replays can wait, and warns of a longer pause', () => {
  const work = { jobs: [{ ...compile, isReplayed: false }], modelRequests: 0 };
  const effect = effectOf(work, work, [job('a', 'video.compile', { from: 'gateway', suspended: true })], 0);
  expect(effect).toMatchObject({ notSuspended: [], handedBack: [] });
  expect(effect.suspended).toEqual([compile]);
  const text = describeEffect(effect, false, at(16)).join('\n');
  expect(text).toMatch(/resume by .*10:15 and finish by .*10:42, or its workflow run fails/);
  expect(text).toContain('This pause ends too late');
  expect(describeEffect(effect, false, at(14)).join('\n')).not.toContain('too late');
  expect(effectOf(work, work, [job('a', 'staging', { from: 'gateway' })], 0).notSuspended).toEqual([compile]);
  expect(effectOf(work, { jobs: [], modelRequests: 0 }, [], 0).handedBack).toEqual([]);
});

it('says when an idle Remotion session ends, and does not call it suspended', () => {
  const work = { jobs: [{ ...compile, resumeBy: at(42), isReplayed: true, staysInPause: true }], modelRequests: 0 };
  const effect = effectOf(work, work, [], 0);
  expect(effect).toMatchObject({ suspended: [], notSuspended: [{ resumeBy: at(42), finishBy: at(42) }] });
  const text = describeEffect(effect, false, at(43)).join('\n');
  expect(text).toMatch(/its session ends at .*10:42; resume earlier.*This pause ends too late/s);
  expect(text).not.toMatch(/compile|Transfers/);
});

it('says what the next bridge will do while none runs', () => {
  const jobs = [{ ...remote('b', 'gateway', 'Trailer'), isReplayed: true }];
  const work = { jobs, modelRequests: 0, isBridgeDown: true };
  const effect = effectOf(work, work, [job('b', 'video.compile', { from: 'gateway', suspended: true })], 0);
  expect(effect).toMatchObject({ suspended: [], notSuspended: [], handedBack: [{ what: 'Trailer' }] });
  expect(describeEffect(effect, false)[0]).toBe('The next bridge hands 1 job back to the gateway.');
});

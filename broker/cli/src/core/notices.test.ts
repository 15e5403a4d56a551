import fc from 'fast-check';
import { expect, it } from 'vitest';
import { commandName, encodeName, NoticeQueue, nextWanted, noticeArguments, wantedEnds } from './notices.js';

const end = (id, state = 'done') => ({ id, state, what: 'make' });

it('announces a few jobs one by one, and more as a summary that names a failure', () => {
  const queue = new NoticeQueue({ burst: 3, intervalMs: 1_000 });
  expect(queue.dueIn(0)).toBeNull();
  queue.add([end('a'), end('b')]);
  expect([queue.take(0), queue.take(0)]).toEqual([end('a'), end('b')]);
  queue.add([end('c'), end('d', 'failed')], { done: 500, failed: 0, cancelled: 1 });
  expect(queue.take(0)).toEqual({ id: 'd', state: 'failed', what: '503 jobs: 501 done, 1 failed, 1 cancelled' });
  queue.add([end('e')]);
  expect(queue.dueIn(400)).toBe(600);
  expect(queue.take(1_000)).toEqual(end('e'));
});

it('announces every end exactly once, within its rate', () => {
  const property = fc.property(fc.array(fc.tuple(fc.nat(1_500), fc.nat(8))), (steps) => {
    const queue = new NoticeQueue({ burst: 3, intervalMs: 1_000 });
    let [now, ended, announced, notices] = [0, 0, 0, 0];
    for (const [pause, jobs] of [...steps, [1_000, 0]]) {
      now += pause;
      ended += jobs;
      queue.add(Array.from({ length: jobs }, () => end('a')));
      for (; queue.dueIn(now) === 0; notices++) announced += Number.parseInt(queue.take(now).what, 10) || 1;
      expect(notices).toBeLessThanOrEqual(3 + now / 1_000);
    }
    expect(announced).toBe(ended);
  });
  fc.assert(property, { seed: 1 });
});

it('forgets the waiting ends that a new `on` leaves out', () => {
  const queue = new NoticeQueue({ burst: 3, intervalMs: 1_000 });
  queue.add([end('a'), end('b', 'failed')], { done: 500, failed: 0, cancelled: 0 });
  queue.keep(['failed', 'idle']);
  expect([queue.take(0), queue.take(0)]).toEqual([end('b', 'failed'), undefined]);
});

it('leaves out an end that `on` lacked when it happened, but no end after the clock was set back', () => {
  const wanted = nextWanted(nextWanted(undefined, ['failed', 'cancelled'], 10), ['done', 'failed', 'idle'], 100);
  expect(wanted).toEqual({ done: 100, failed: 0 });
  const [early, late, failed] = [
    { ...end('a'), endedAt: 99 },
    { ...end('b'), endedAt: 100 },
    { ...end('c', 'failed'), endedAt: 5 },
  ];
  const unlisted = { done: 7, failed: 8, cancelled: 9 };
  expect(wantedEnds({ notices: [early, late, failed, end('d', 'cancelled')], unlisted }, wanted, 200)).toEqual({
    notices: [late, failed],
    unlisted: { done: 0, failed: 8, cancelled: 0 },
  });
  expect(wantedEnds({ notices: [late], unlisted }, wanted, 200).unlisted.done).toBe(7);
  expect(wantedEnds({ notices: [early], unlisted }, wanted, 99).notices).toEqual([early]);
});

it.each([
  ['--icon=x', 'icon_x'],
  ['@/etc/passwd', 'etc/passwd'],
  ['a<b>"$(c)\n{id}', 'a_b____c___id_'],
  ['', 'job'],
  ['Zürich 1.mov', 'Zürich 1.mov'],
])('makes %j an inert argument', (what, shown) => {
  expect(noticeArguments(['{what}', '{"a":"{state}"}'], { ...end('a'), what })).toEqual([shown, '{"a":"done"}']);
});

it('names an encode by its files alone', () => {
  const titles = ['ffmpeg a b.mov → a.mp4', 'ffmpeg a.mp4?sig=x → live_key', 'ffmpeg me:pw@cam.lan → a.mp4'];
  expect(titles.map(encodeName)).toEqual(['ffmpeg a b.mov → a.mp4', 'ffmpeg a.mp4', 'ffmpeg → a.mp4']);
});

it('names a command by its program and script alone', () => {
  const commands = ['/usr/bin/python3 src/train.py --key k', 'login hunter2', 'env KEY=a.py x', 'mysql -pa.sh'];
  expect(commands.map((line) => commandName(line.split(' ')))).toEqual(['python3 train.py', 'login', 'env', 'mysql']);
});

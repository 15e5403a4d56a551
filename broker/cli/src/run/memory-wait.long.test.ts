import { requires, until } from '@reelhost/fixtures/harness';
import { describe, expect, it } from 'vitest';
import { SELDOM } from '../../tests/chunk-host.js';
import {
  encode,
  finish,
  holdEncodes,
  host,
  KILLED,
  kill,
  NONE,
  shown,
  started,
  untilWaiting,
  victim,
} from '../../tests/killed-encodes.js';

describe.runIf(requires('system-ffmpeg'))('a killed encode', () => {
  holdEncodes();

  it('starts again after the others, takes turns, and fails if it is then killed alone', async () => {
    await started(10);
    const first = await victim(11);
    const second = host.reelhost(`run ${encode(12).replace('-y', '-progress out/progress.txt')}`);
    await kill(12);
    await until(async () => (await host.reelhost('jobs')).out.includes('3 running (2 of them waiting)'), SELDOM);
    expect(host.starts(11)).toHaveLength(1);
    host.holdFrom(11);
    await host.untilStarted(11, 2);
    expect(await shown(first)).not.toContain('waiting for memory');
    expect(host.starts(12)).toHaveLength(1);
    await kill(11, 2);
    expect(await host.errorOf(first)).toMatchObject(KILLED);
    host.holdFrom(NONE);
    expect(await second).toMatchObject({ code: 0, err: expect.stringMatching(/waiting for memory.*start over/s) });
    expect((await host.reelhost('wait --since 1h --json')).out).toContain('started_over');
    expect(await host.differences('in.mp4', 'out/chunk-12-.mp4')).toEqual([]);
    expect(host.hidden()).toEqual([]);
  });

  it('is retried at once before it waits for memory, if it is a chunk', async () => {
    await started(10);
    const { out: id } = await host.reelhost('run --detach --chunk 1s -- -i in.mp4 -c:v libx264 out/a.mp4');
    host.holdFrom(1);
    for (const start of [1, 2, 3]) await kill(1, start);
    await untilWaiting(id);
    await finish(id);
    expect([0, 1].map((chunk) => host.starts(chunk).length)).toEqual([1, 4]);
    expect(await host.differences('in.mp4', 'out/a.mp4')).toEqual([]);
  });
});

/** A shutdown reaches the processes of a chunked encode before it reaches `up`. */
import { requires, signalExecutors, until } from '@reelhost/fixtures/harness';
import { afterAll, expect, it } from 'vitest';
import { ChunkHost, LONG_WAIT } from '../../tests/chunk-host.js';

const host = new ChunkHost('[[executor]]\nname = "ffmpeg"\nargs = ["--concurrency", "1"]\n');
afterAll(() => host.close());

it.runIf(requires('linux', 'system-ffmpeg'))(
  'repeats only the chunk in progress, however often a shutdown interrupts it',
  async () => {
    host.keepLedger();
    host.makeVideo('in.mp4', 3);
    host.holdFrom(1);
    const { out: id } = await host.reelhost('run --detach --chunk 1s -- -i in.mp4 -c:v libx264 out/a.mp4');
    const held = (): number => host.starts(1).length + host.starts(2).length;
    // Three faults of the host end an encode.
    for (let started = 1; started <= 3; started += 1) {
      await until(() => held() >= started, LONG_WAIT);
      signalExecutors(host.path('h/state'));
    }
    await until(() => held() > 3, LONG_WAIT);
    host.holdFrom(3);
    expect(await host.reelhost(`wait ${id}`)).toMatchObject({ code: 0 });
    expect(host.starts(0)).toHaveLength(1);
    expect(await host.differences('in.mp4', 'out/a.mp4')).toEqual([]);
  },
);

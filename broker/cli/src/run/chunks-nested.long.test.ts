/** A chunked encode that a script runs without `--step`. */
import { fileURLToPath } from 'node:url';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, expect, it } from 'vitest';
import { ChunkHost } from '../../tests/chunk-host.js';

const REELHOST = fileURLToPath(new URL('../../bin/reelhost.js', import.meta.url));
const NO_CHUNK = 99;
const words = 'run --chunk 1s -- -i in.mp4 -c:v libx264 out/a.mp4'.split(' ');
const host = new ChunkHost(`[[executor]]
name = "ffmpeg"
stop_sec = 1
[[task]]
name = "script"
command = ${JSON.stringify([process.execPath, REELHOST, ...words])}
outputs = []
`);
afterAll(() => host.close());

it.runIf(requires('system-ffmpeg'))(
  "a script's chunked encode runs all its chunks during a stop that waits for the script",
  async () => {
    host.keepLedger();
    host.makeVideo('in.mp4', 4);
    host.holdFrom(0);
    const { out: id } = await host.reelhost('submit script');
    await host.untilStarted(0);
    await host.reelhost('stop');
    host.holdFrom(NO_CHUNK);
    await host.reelhost('stop --wait');
    expect(JSON.parse((await host.reelhost(`jobs ${id} --json`)).out)).toMatchObject({ state: 'done' });
    expect(await host.differences('in.mp4', 'out/a.mp4')).toEqual([]);
  },
);

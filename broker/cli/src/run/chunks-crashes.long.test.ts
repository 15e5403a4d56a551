/** Kills the whole host during a chunked encode, as systemd-oomd does. */
import { rmSync, writeFileSync } from 'node:fs';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { ChunkHost, SELDOM, WHOLE } from '../../tests/chunk-host.js';

const host = new ChunkHost('[[executor]]\nname = "ffmpeg"\nstop_sec = 1\n');
const NONE = 99;
const command = (output: string): string => `--chunk 1s -- -i in.mp4 -c:v libx264 out/${output}`;
/** It also starts a host, and attaches to the unfinished job. */
const submit = async (output: string): Promise<string> => (await host.reelhost(`run --detach ${command(output)}`)).out;

/** Crashes the host at each of these starts of the last chunk. */
async function crashAt(starts: number[], output: string): Promise<void> {
  for (const start of starts) {
    await host.untilStarted(1, start);
    await untilShown('1 of 2 chunks');
    await host.crash();
    await submit(output);
  }
}

/** Until the job reports its chunks, a crash also counts against the whole job. */
async function untilShown(progress: string): Promise<void> {
  await until(async () => (await host.reelhost('jobs')).out.includes(progress), SELDOM);
}

async function expectGivenUp(id: string): Promise<void> {
  host.holdFrom(NONE);
  expect(await host.errorOf(id)).toMatchObject({
    type: 'interrupted_too_often',
    retryable: false,
    message: expect.stringMatching(/during one part.*finished chunks are kept/),
  });
}

afterAll(() => host.close());

describe.runIf(requires('system-ffmpeg'))('a chunked encode', () => {
  beforeAll(() => host.keepLedger());
  beforeEach(() => {
    host.makeVideo('in.mp4', 2);
    writeFileSync(host.path('ledger'), '');
    host.holdFrom(1);
  });

  it('fails at the third crash within one chunk, and a retry resumes it', async () => {
    const id = await submit('a.mp4');
    await crashAt([1, 2, 3], 'a.mp4');
    await expectGivenUp(id);
    expect(await host.reelhost(`retry --wait ${id}`)).toMatchObject({ code: 0 });
    expect([0, 1].map((chunk) => host.starts(chunk).length)).toEqual([1, 4]);
    expect(await host.differences('in.mp4', 'out/a.mp4')).toEqual([]);
  });

  it('has its count of crashes reset by a retry, and by repeating the command', async () => {
    const id = await submit('b.mp4');
    await crashAt([1, 2, 3], 'b.mp4');
    await expectGivenUp(id);
    host.holdFrom(1);
    await host.reelhost(`retry ${id}`);
    await crashAt([4, 5, 6], 'b.mp4');
    await expectGivenUp(id);
    host.holdFrom(1);
    const again = await submit('b.mp4');
    await crashAt([7, 8], 'b.mp4');
    await host.untilStarted(1, 9);
    host.holdFrom(NONE);
    expect(await host.reelhost(`wait ${again}`)).toMatchObject({ code: 0 });
    expect(host.starts(0)).toHaveLength(1);
    expect(await host.differences('in.mp4', 'out/b.mp4')).toEqual([]);
  });

  it('does not count stops, or crashes in different chunks, towards the crash limit', async () => {
    host.makeVideo('in.mp4', 4);
    host.holdFrom(0);
    const id = await submit('c.mp4');
    // Two chunks are in progress at a time.
    for (const chunk of [0, 2]) {
      host.holdFrom(chunk);
      for (const start of [1, 2, 3]) {
        await Promise.all([host.untilStarted(chunk, start), host.untilStarted(chunk + 1, start)]);
        await untilShown(`${chunk} of 4 chunks`);
        await (start === 1 ? host.reelhost('stop --wait') : host.crash());
        await submit('c.mp4');
      }
    }
    host.holdFrom(NONE);
    expect(await host.reelhost(`wait ${id}`)).toMatchObject({ code: 0 });
    expect(await host.differences('in.mp4', 'out/c.mp4')).toEqual([]);
  });

  it('also counts the crashes after it has fallen back to one piece', async () => {
    host.holdFrom(NONE);
    for (const name of ['lossy', 'hold-whole']) writeFileSync(host.path(name), '');
    const crashInOnePiece = async (start: number): Promise<void> => {
      await host.untilStarted(WHOLE, start);
      await untilShown('% in one piece');
      await host.crash();
      // The repeated command would queue a new job if this one had already failed.
      await host.reelhost('submit -- true');
    };
    const id = await submit('d.mp4');
    for (const start of [1, 2, 3]) await crashInOnePiece(start);
    rmSync(host.path('hold-whole'));
    expect(await host.errorOf(id)).toMatchObject({ type: 'interrupted_too_often', retryable: false });

    writeFileSync(host.path('hold-whole'), '');
    await host.reelhost(`retry ${id}`);
    await crashInOnePiece(4);
    for (const name of ['lossy', 'hold-whole']) rmSync(host.path(name));
    const reason = expect.stringMatching(/in one piece: chunk \d has 3 frames/);
    expect(await host.reelhost(`wait --json ${id}`)).toMatchObject({ code: 0, out: reason });
    expect(await host.differences('in.mp4', 'out/d.mp4')).toEqual([]);
    expect(host.hidden()).toEqual([]);
  });
});

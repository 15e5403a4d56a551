/** How the wait for memory meets pauses, stops, pipes and chunks. */
import { rmSync, writeFileSync } from 'node:fs';
import { requires } from '@reelhost/fixtures/harness';
import { beforeAll, describe, expect, it } from 'vitest';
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
  untilShown,
  untilWaiting,
  victim,
} from '../../tests/killed-encodes.js';

describe.runIf(requires('system-ffmpeg'))('a killed encode', () => {
  holdEncodes();
  beforeAll(() => {
    const dies = `case "$*" in *.mp4*) [ -e '${host.path('no-memory')}' ] && kill -9 $$ ;; esac`;
    const ffprobe = `#!/bin/sh\n${dies}\nexec '${host.env['REELHOST_FFPROBE'] ?? 'ffprobe'}' "$@"\n`;
    writeFileSync(host.path('ffprobe'), ffprobe, { mode: 0o755 });
    host.env['REELHOST_FFPROBE'] = host.path('ffprobe');
  });

  it('is held by pause --now, and finishes during a pause and a drain', async () => {
    const other = await started(10);
    const id = await victim(11);
    const effect = JSON.parse((await host.reelhost('pause --now --wait --json')).out);
    expect(effect.suspended).toContainEqual(expect.objectContaining({ id }));
    await host.reelhost('pause');
    await untilShown(id, 'waiting for memory');
    await host.reelhost('pause --now --wait');
    await host.reelhost(`cancel ${other}`);
    // A wait that ignored the pause would be over by then.
    await host.reelhost(`wait --timeout 4s ${id}`);
    expect(await shown(id)).toContain('suspended');
    expect({ starts: host.starts(11).length, folders: host.hidden() }).toEqual({ starts: 1, folders: [] });
    await host.reelhost('pause');
    await finish(id);
    await host.reelhost('resume');

    host.holdFrom(0);
    await started(20);
    await victim(21);
    await host.reelhost('stop --drain');
    host.holdFrom(NONE);
    await host.reelhost('stop --drain --wait');
    expect(await host.differences('in.mp4', 'out/chunk-21-.mp4')).toEqual([]);
  });

  it('stops waiting for memory at a cancel, a timeout or a stop, and lets the next encode start', async () => {
    await started(10);
    const [cancelled, late, next] = [await victim(11), await victim(12, '--timeout 20s '), await victim(13)];
    await host.reelhost(`cancel ${cancelled}`);
    const message = expect.stringContaining('while it was still waiting for memory');
    expect(await host.errorOf(late)).toMatchObject({ type: 'timeout', message });
    await finish(next);
    expect([11, 12, 13].map((n) => host.starts(n).length)).toEqual([1, 1, 2]);

    host.holdFrom(0);
    const ids = [await started(20), await victim(21)];
    expect(await host.reelhost('stop --wait')).toMatchObject({ code: 0 });
    expect(host.starts(21)).toHaveLength(1);
    await finish(await started(22), ...ids);
  });

  it('fails if it has a pipe or is unchecked, and other killed encodes do not wait for such jobs', async () => {
    const piped = (n: number) => host.reelhost(`run ${encode(n).replace('-y', '-y -progress pipe:1')}`);
    const [recording, unchecked] = [piped(50), await started(51, '--unchecked ')];
    await host.untilStarted(50);
    const alone = await started(9);
    await kill(9);
    expect(await host.errorOf(alone)).toMatchObject(KILLED);

    await started(10);
    const id = await victim(11);
    host.holdFrom(20);
    expect(await host.reelhost(`wait --timeout 2m ${id}`)).toMatchObject({ code: 0 });

    const other = await started(20);
    await Promise.all([kill(50), kill(51)]);
    expect(await recording).toMatchObject({ code: 1, err: expect.stringContaining('memory ran out') });
    expect(await host.errorOf(unchecked)).toMatchObject({ type: 'ffmpeg_failed' });
    await finish(other);
  });

  it('restarts its killed parts after it has itself waited for memory', async () => {
    const other = await started(10);
    // The wrapper of ffprobe dies while this file exists.
    writeFileSync(host.path('no-memory'), '');
    const { out: id } = await host.reelhost('run --detach --chunk 1s -- -i in.mp4 -c:v libx264 out/b.mp4');
    await untilWaiting(id).finally(() => rmSync(host.path('no-memory')));
    await host.reelhost(`cancel ${other}`);
    await host.untilStarted(0);
    for (const start of [1, 2, 3]) await kill(1, start);
    await finish(id);
    expect(await host.differences('in.mp4', 'out/b.mp4')).toEqual([]);
  });
});

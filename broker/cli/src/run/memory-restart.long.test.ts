/**
 * The host believes that it has 400 MiB, so all encodes together may use 300. Encode number N holds N MiB, and the host's
 * own bound does the killing.
 */
import { appendFileSync, writeFileSync } from 'node:fs';
import { requires, until } from '@reelhost/fixtures/harness';
import { beforeAll, describe, expect, it } from 'vitest';
import { SELDOM } from '../../tests/chunk-host.js';
import { holdEncodes, host, started, untilWaiting } from '../../tests/killed-encodes.js';

/** `dd` keeps its block while nobody reads the pipe. Encode 2 takes 200 MiB more once the file `grow` exists. */
const HOLDING_FFMPEG = `#!/bin/sh
for last; do :; done
case "\${last##*/}" in *chunk-*) ;; *) exec '${host.path('ffmpeg')}' "$@" ;; esac
n=\${last##*chunk-}
if [ "\${n%%-*}" = 2 ]; then
  { until [ -e '${host.path('grow')}' ]; do sleep 0.2; done; dd if=/dev/zero bs=200M count=1 | sleep 600; } >/dev/null 2>&1 &
fi
dd if=/dev/zero bs=$((\${n%%-*} << 20)) count=1 2>/dev/null | '${host.path('ffmpeg')}' "$@" 9<&0 </dev/null
`;

describe.runIf(requires('system-ffmpeg'))('a large encode that was killed for memory', () => {
  holdEncodes();
  beforeAll(() => {
    writeFileSync(host.path('holding-ffmpeg'), HOLDING_FFMPEG, { mode: 0o755 });
    writeFileSync(host.path('small-host.cjs'), 'process.constrainedMemory = () => 400 << 20;');
    host.env['REELHOST_FFMPEG'] = host.path('holding-ffmpeg');
    appendFileSync(host.path('config.toml'), `env = { NODE_OPTIONS = '-r "${host.path('small-host.cjs')}"' }\n`);
  });

  it('starts over beside a tiny one, and then yields only to an encode that cannot wait', async () => {
    const [tiny, neighbour, large] = [await started(1), await started(110), await started(220)];
    await untilWaiting(large);
    await host.reelhost(`cancel ${neighbour}`);
    await host.untilStarted(220, 2);

    const later = await started(120, '--timeout 24h ');
    await untilWaiting(later);
    const urgent = await started(130, '--timeout 23h ');
    await untilWaiting(large);

    host.holdFrom(1_000);
    expect(await host.reelhost('wait --timeout 2m', tiny, large, later, urgent)).toMatchObject({ code: 0 });
    expect([1, 220, 120, 130].map((n) => host.starts(n).length)).toEqual([1, 3, 2, 1]);
    expect(await host.differences('in.mp4', 'out/chunk-220-.mp4')).toEqual([]);
    const lines = (await host.reelhost('logs --json --since 1h')).out.split('\n');
    expect(lines.filter((line) => line.includes('memory.killed')).map((line) => JSON.parse(line))).toMatchObject([
      { jobId: expect.stringContaining(large), msg: expect.stringContaining('was the largest') },
      { jobId: expect.stringContaining(later), msg: expect.stringContaining(`job ${later.slice(0, 8)} made room`) },
      { jobId: expect.stringContaining(large), msg: expect.stringContaining('was the largest') },
    ]);
  });

  it('waits again if it has started over beside a program that then grows and cannot wait', async () => {
    const [growing, ...neighbours] = await Promise.all([started(2, '--timeout 1h '), started(85), started(86)]);
    // It holds under half of the bound, so the growing program is the largest when the two exceed it.
    const large = await started(135);
    await untilWaiting(large);
    await host.reelhost('cancel', ...neighbours);
    await host.untilStarted(135, 2);

    writeFileSync(host.path('grow'), '');
    await until(async () => (await host.reelhost('jobs')).out.includes('waiting for memory'), SELDOM);

    host.holdFrom(1_000);
    expect(await host.reelhost('wait --timeout 2m', growing, large)).toMatchObject({ code: 0 });
    expect([2, 135].map((n) => host.starts(n).length)).toEqual([1, 3]);
  });
});

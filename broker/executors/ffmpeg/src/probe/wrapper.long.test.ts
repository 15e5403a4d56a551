/** Which wrapper scripts are bypassed. */
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { markerSequence, ownerMarker } from '@reelhost/session-ops/process/marker';
import { afterEach, describe, expect, it } from 'vitest';
import { type Launch, unwrap } from './wrapper.js';

const scope = new Scope();
afterEach(() => scope.close());
const nextMarker = markerSequence(ownerMarker());

async function unwrapped(script: string): Promise<Launch | string> {
  const folder = await scope.tempDir('wrapper');
  const path = join(folder, 'wrapper');
  symlinkSync(process.env['REELHOST_FFMPEG'] ?? '', join(folder, 'ffmpeg'));
  writeFileSync(join(folder, 'asdf'), '#!/bin/sh\nshift\nexec "$@"\n', { mode: 0o700 });
  writeFileSync(join(folder, 'ffmpeg-locked'), '#!/bin/sh\nexec flock "$0" ffmpeg "$@"\n', { mode: 0o700 });
  writeFileSync(join(folder, 'ffmpeg-low'), '#!/bin/sh\nexec nice ffmpeg "$@"\n', { mode: 0o700 });
  writeFileSync(path, `#!/bin/sh\n${script} "$@"\n`, { mode: 0o700 });
  return await unwrap('ffmpeg', path, { PATH: `${folder}:${process.env['PATH']}` }, nextMarker());
}

describe.runIf(requires('linux'))('a script', () => {
  it.each([
    "set -eu\n# A comment.\nA=1\nexport A B='$c'\nexec ffmpeg \\\n  -hide_banner",
    'A="b c" exec env D=e ffmpeg',
    'exec asdf exec "ffmpeg"',
    'LD_LIBRARY_PATH=/opt/ffmpeg:/var/lib/snapd/void:/var/lib/ann/lib ffmpeg',
  ])('is bypassed: %j', async (script) => {
    expect(await unwrapped(script)).toMatchObject({ program: expect.stringContaining('ffmpeg') });
  });

  it.each([
    'exec flock "$0" ffmpeg',
    'env timeout 60 ffmpeg',
    'nice ffmpeg',
    'exec ffmpeg-locked',
    'exec ffmpeg-low',
    'exec asdf exec ffmpeg-locked',
    'exec asdf exec nice ffmpeg',
    `export X="\${X:-default}"\nexec ffmpeg`,
    'export X=$(date +%N)\nexec ffmpeg',
    'X=`date +%N` exec ffmpeg',
    'X="a" true\nexec ffmpeg',
    'exec ffmpeg -filter_threads $(nproc)',
    'exec env -u TZ ffmpeg',
    'exec "$(dirname "$0")/ffmpeg"',
    'taskset 1 ffmpeg',
    'LOW=nice\nREAL=ffmpeg\nexec $LOW "$REAL"',
    'LOW=nice\nexec $LOW -n 5 ffmpeg',
  ])('is kept for its lock, limit or computed value: %j', async (script) => {
    expect(await unwrapped(script)).toBe('does more than start ffmpeg with constant settings');
  });

  it.each(['/var/lib', '/var/lib/reelhost', '/opt/', '/home/ann'])('does not open %s to every job', async (folder) => {
    expect(await unwrapped(`LD_LIBRARY_PATH=${folder} ffmpeg`)).toContain(`loads libraries from ${folder}`);
  });
});

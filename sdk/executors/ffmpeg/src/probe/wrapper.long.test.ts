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
  writeFileSync(join(folder, 'asdf'), '#!/bin/sh\nexec "$@"\n', { mode: 0o700 });
  writeFileSync(path, `#!/bin/sh\n${script} "$@"\n`, { mode: 0o700 });
  return await unwrap('ffmpeg', path, { PATH: `${folder}:${process.env['PATH']}` }, nextMarker());
}

describe.runIf(requires('linux'))('a script', () => {
  it.each([
    'exec "$(dirname "$0")/ffmpeg"',
    'REAL=ffmpeg\nexec "$REAL"',
    'REAL=ffmpeg\nexec $REAL -hide_banner',
    'exec $(dirname $0)/ffmpeg',
    'A="b c" exec env D=e ffmpeg',
    'exec asdf env "ffmpeg"',
    'LD_LIBRARY_PATH=/opt/ffmpeg:/var/lib/snapd/void:/var/lib/ann/lib ffmpeg',
  ])('is bypassed: %j', async (script) => {
    expect(await unwrapped(script)).toMatchObject({ program: expect.stringContaining('ffmpeg') });
  });

  it.each([
    'exec flock "$0" ffmpeg',
    'env timeout 60 ffmpeg',
    'nice ffmpeg',
    'taskset 1 ffmpeg',
    'LOW=nice\nREAL=ffmpeg\nexec $LOW "$REAL"',
    'LOW=nice\nexec $LOW -n 5 ffmpeg',
  ])('is kept for its lock or limit: %j', async (script) => {
    expect(await unwrapped(script)).toBe('does more than start ffmpeg');
  });

  it.each(['/var/lib', '/var/lib/reelhost', '/opt/', '/home/ann'])('does not open %s to every job', async (folder) => {
    expect(await unwrapped(`LD_LIBRARY_PATH=${folder} ffmpeg`)).toContain(`loads libraries from ${folder}`);
  });
});

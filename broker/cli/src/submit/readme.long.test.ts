/** The README's blocks for one host, run as printed. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { docBlock, repositoryRoot, requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { User } from '../../tests/user.js';

vi.setConfig({ testTimeout: 180_000, hookTimeout: 60_000 });
let user: User;
beforeEach(() => {
  user = new User();
});
afterEach(() => user.leave());

const run = (program, ...args) => execFileSync(program, args, { cwd: user.dir, encoding: 'utf8' }).trim();

async function runBlock(name: string): Promise<string> {
  const block = docBlock('README.md', name);
  const { code, out, err } = await user.spawn('sh', '-euc', `umask 002\n${block}`).ended;
  expect(code, err).toBe(0);
  expect(err).not.toMatch(/warn|^! /im);
  return out;
}

function expectPublished(): void {
  const frames = '-v error -count_packets -show_entries stream=codec_name,nb_read_packets -of csv=p=0 test-pattern.mp4';
  expect(run('ffprobe', ...frames.split(' '))).toMatch(/^h264,25/);
  const read = (file: string) => readFileSync(join(user.dir, file));
  expect(gunzipSync(read('test-pattern.mov.gz')).equals(read('test-pattern.mov'))).toBe(true);
}

// Without a sandbox, `run` rightly warns.
const canEncode = requires('system-ffmpeg', 'program:gzip', 'bubblewrap');

it.runIf(canEncode && requires('python'))(
  "the README's example blocks each work twice, in order and without a warning",
  async () => {
    // Stands for `pip install`.
    const python = run('python3', '-c', 'import sys; print(sys.executable)');
    user.write(
      'bin/python3',
      `#!/bin/sh\nPYTHONPATH='${repositoryRoot()}/sdk/python/src' exec '${python}' -B "$@"\n`,
      0o700,
    );
    const twice = async (name: string) => [await runBlock(name), await runBlock(name)];
    for (const out of await twice('command')) expect(out).toMatch(/^hello$/m);
    for (const out of await twice('executor')) expect(JSON.parse(out)).toEqual({ text: 'HELLO' });
    await twice('script');
    expectPublished();
  },
);

it.runIf(canEncode)('the script continues at its unfinished step', async () => {
  // This gzip fails the first time. Later it fails if a second encode has replaced the file that it saw then.
  const gzip = run('sh', '-c', 'command -v gzip');
  user.write(
    'bin/gzip',
    `#!/bin/sh\n! ln test-pattern.mp4 first && test first -ef test-pattern.mp4 && exec '${gzip}' "$@"\n`,
    0o700,
  );
  await runBlock('script');
  expectPublished();
});

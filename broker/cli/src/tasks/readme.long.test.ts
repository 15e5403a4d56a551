/** The README's blocks for one host, run as printed. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { repositoryRoot, requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { User } from '../../tests/user.js';

vi.setConfig({ testTimeout: 180_000, hookTimeout: 60_000 });
let user: User;
beforeEach(() => {
  user = new User();
});
afterEach(() => user.leave());

const run = (program, ...args) => execFileSync(program, args, { cwd: user.dir, encoding: 'utf8' }).trim();

async function runBlock(name, prelude = '') {
  const block = readFileSync(join(repositoryRoot(), 'README.md'), 'utf8')
    .split(`\`\`\`sh ${name}\n`)[1]
    .split('```')[0];
  const { code, out, err } = await user.spawn('sh', '-euc', `umask 022\n${prelude}\n${block}`).ended;
  expect(code, err).toBe(0);
  return out;
}

it.runIf(requires('system-ffmpeg', 'program:gzip'))('the script continues at its unfinished step', async () => {
  run('ffmpeg', '-v', 'error', '-f', 'lavfi', '-i', 'testsrc2=s=160x90:r=25:d=1', 'phone.mov');
  // It fails the first time. The encode cannot run twice, because its output then exists.
  user.write(
    'bin/gzip',
    `#!/bin/sh\ntest -e web.mp4 && ! mkdir failed-once && exec '${run('sh', '-c', 'command -v gzip')}' "$@"\n`,
    0o700,
  );
  await runBlock('desktop');
  const frames = '-v error -count_packets -show_entries stream=codec_name,nb_read_packets -of csv=p=0 web.mp4';
  expect(run('ffprobe', ...frames.split(' '))).toMatch(/^h264,25/);
  const read = (file) => readFileSync(join(user.dir, file));
  expect(gunzipSync(read('phone.mov.gz')).equals(read('phone.mov'))).toBe(true);
});

it.runIf(requires('python'))('the executor serves a job', async () => {
  // Stands for `pip install`.
  const python = run('python3', '-c', 'import sys; print(sys.executable)');
  user.write(
    'bin/python3',
    `#!/bin/sh\nPYTHONPATH='${repositoryRoot()}/sdk/python/src' exec '${python}' -B "$@"\n`,
    0o700,
  );
  const out = await runBlock('executor', "trap 'kill $!; wait' EXIT");
  expect(JSON.parse(out)).toEqual({ text: 'HELLO' });
});

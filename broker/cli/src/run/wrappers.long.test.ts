/** `run` and `watch` with an ffmpeg behind a script or a shim, and what they say when there is no sandbox. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { User } from '../../tests/user.js';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 60_000 });
const REAL = { ffmpeg: process.env['REELHOST_FFMPEG'] ?? '', ffprobe: process.env['REELHOST_FFPROBE'] ?? '' };
const ENCODE = ['--', '-y', '-f', 'lavfi', '-i', 'sine=d=0.2', 'out.wav'];
/** As mise and Snap: one program that goes by the name that it is called with, and needs the user's home. */
const MANAGER = `#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
int main(int count, char **words) {
  char path[4096];
  snprintf(path, sizeof path, "%s/installed/%s", getenv("HOME"), basename(words[0]));
  execv(path, words);
  fputs("manager: no version is set", stderr);
  return 1;
}`;

let user: User;
const warnings = (text: string): string[] => text.split('\n').filter((line) => line.includes('without a sandbox'));
const wrap = (script: string): void => user.write('bin/ffmpeg', `#!/bin/sh\n${script}\n`, 0o700);

beforeEach(() => {
  user = new User();
  Object.assign(user.env, { REELHOST_FFMPEG: 'ffmpeg' });
});
afterEach(() => user.leave());

async function encode(...flags: string[]): Promise<{ report: Record<string, unknown>; err: string }> {
  const { code, out, err } = await user.run('run', '--json', ...flags, ...ENCODE);
  expect(code, err).toBe(0);
  return { report: JSON.parse(out), err };
}

describe.runIf(requires('bubblewrap'))('an ffmpeg behind a wrapper', () => {
  it('runs in the sandbox, with the arguments and variables that a script adds', async () => {
    wrap(`export TZ=JST-9\nexec '${REAL.ffmpeg}' -v verbose "$@"`);
    const { report, err } = await encode();
    expect(report).toMatchObject({ state: 'done', sandbox: 'bubblewrap', notices: [] });
    expect(warnings(err)).toEqual([]);
    expect(err).toContain('packets muxed');
    // Without a Z, ffmpeg reads a time in its own time zone.
    const dated = '-f lavfi -i sine=d=0.2 -metadata creation_time=2020-01-01T09:00:00 dated.mkv';
    await user.ok('run', '--', ...dated.split(' '));
    const tags = execFileSync(REAL.ffprobe, ['-v', 'error', '-show_format', join(user.dir, 'dated.mkv')]);
    expect(String(tags)).toContain('creation_time=2020-01-01T00:00:00');
    expect((await encode('--unchecked')).err).toContain('packets muxed');
  });

  it('runs through a script that does more, and run and watch say once that it is unconfined', async () => {
    wrap(`echo "$*" >>'${user.dir}/calls'\nexec '${REAL.ffmpeg}' "$@"`);
    const cause = `${user.dir}/bin/ffmpeg is a script that does more than start ffmpeg`;
    const { report, err } = await encode();
    expect(report).toMatchObject({ state: 'done', sandbox: 'none', unconfined: expect.stringContaining(cause) });
    expect(warnings(err)).toEqual([expect.stringContaining(cause)]);
    expect(readFileSync(join(user.dir, 'calls'), 'utf8')).toContain('sine=d=0.2');
    expect((await encode('--detach')).report).toMatchObject({ sandbox: 'none' });

    for (const name of ['a', 'b']) user.write(`in/${name}.wav`, readFileSync(join(user.dir, 'out.wav')));
    const lines = await user.ok(
      'watch',
      'in',
      '--out',
      'done',
      '--once',
      '--settle',
      '100ms',
      '--',
      '-i',
      '{in}',
      '{out}.flac',
    );
    const events = lines.split('\n').map((line) => JSON.parse(line));
    expect(events.filter(({ event }) => event === 'unconfined')).toMatchObject([{ reason: report['unconfined'] }]);
    expect(events.at(-1)).toMatchObject({ event: 'idle', done: 2 });
    expect((await user.run('doctor')).out.replace(/\s+/g, ' ')).toContain('REELHOST_FFPROBE to the real programs');
  });

  it('needs a restart after the repair, and doctor says so', async () => {
    const restarts = async (): Promise<unknown[]> => {
      const { checks } = JSON.parse((await user.run('doctor', '--json')).out);
      return checks.filter(({ code }: { code: string }) => code === 'restart');
    };
    wrap(`true; exec '${REAL.ffmpeg}' "$@"`);
    expect((await encode()).report).toMatchObject({ sandbox: 'none' });
    wrap(`exec '${REAL.ffmpeg}' "$@"`);
    expect(await restarts()).toMatchObject([{ state: 'warn', fix: expect.stringContaining('reelhost stop --wait') }]);
    await user.ok('stop', '--wait');
    expect((await encode()).report).toMatchObject({ sandbox: 'bubblewrap' });
    expect(await restarts()).toEqual([]);
  });

  it('keeps a variable that names a file, and then runs without the sandbox', async () => {
    wrap(`FFREPORT=file='${user.dir}/report' exec '${REAL.ffmpeg}' "$@"`);
    expect((await encode()).report['unconfined']).toContain('is a script that sets FFREPORT to a path');
    expect(existsSync(join(user.dir, 'report'))).toBe(true);
  });

  it("runs in the sandbox if a script names the system's own libraries", async () => {
    wrap(`LD_LIBRARY_PATH=/lib/:/lib64:/usr/lib exec '${REAL.ffmpeg}' "$@"`);
    expect((await encode()).report).toMatchObject({ state: 'done', sandbox: 'bubblewrap' });
  });

  it.each(['auto', 'required'])('leaves ffmpeg in the %s sandbox if only ffprobe cannot start there', async (mode) => {
    user.write('bin/ffprobe', `#!/bin/sh\ntrue; exec '${REAL.ffprobe}' "$@"\n`, 0o700);
    Object.assign(user.env, { REELHOST_FFMPEG: REAL.ffmpeg, REELHOST_FFPROBE: 'ffprobe', REELHOST_SANDBOX: mode });
    const cause = 'ffprobe is a script that does more than start ffprobe';
    expect((await encode()).report).toMatchObject({ state: 'done', sandbox: 'bubblewrap' });
    expect((await user.run('run', '--preset', 'web-1080p', 'out.wav')).err).toContain(cause);
    expect(JSON.parse((await user.run('doctor', '--json')).out).checks).toContainEqual(
      expect.objectContaining({ code: 'sandbox', state: 'warn', message: expect.stringContaining(cause) }),
    );
  });

  describe.runIf(requires('program:cc'))('that is a link to a package manager', () => {
    beforeEach(() => {
      execFileSync('cc', ['-x', 'c', '-o', join(user.dir, 'mise'), '-'], { input: MANAGER });
      Object.assign(user.env, { REELHOST_FFPROBE: 'ffprobe' });
      for (const name of Object.keys(REAL)) symlinkSync('../mise', join(user.dir, 'bin', name));
    });

    it.each([
      ['auto', 'bubblewrap'],
      ['off', 'none'],
    ])('works with REELHOST_SANDBOX=%s', async (mode, sandbox) => {
      mkdirSync(join(user.dir, 'installed'));
      for (const [name, path] of Object.entries(REAL)) symlinkSync(path, join(user.dir, 'installed', name));
      Object.assign(user.env, { REELHOST_SANDBOX: mode });
      const { report, err } = await encode();
      expect(report).toMatchObject({ state: 'done', sandbox, notices: [] });
      expect(warnings(err)).toEqual(mode === 'off' ? [expect.stringContaining('turned off')] : []);
    });

    it("shows the manager's own error, and how to fix it", async () => {
      const { code, err } = await user.run('run', ...ENCODE);
      expect(code).not.toBe(0);
      expect(err).toMatch(/manager: no version is set; it is a link to .*mise, so set REELHOST_FF/);
    });
  });
});

import { chmod, mkdir, mkdtemp, readFile, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { reportSandbox } from '../host-checks.js';
import { gpuProfiles } from '../probe/gpu-tree.test-kit.js';
import { openLoopbackTrap } from './loopback-trap.js';
import { noSandbox, type Sandbox, type ShownDevices } from './sandbox.js';
import { MAIN_SANDBOXES, runWrapped, selectionParts, withDevices } from './sandbox.test-kit.js';
import { seatbeltProfile } from './sandbox-exec.js';
import { SandboxMissing, type SelectionParts, selectSandbox } from './select.js';
import { selfTest } from './self-test.js';
import { usableSandboxes } from './usable.test-kit.js';

/** Named here and not found by the self-test, so that a broken sandbox fails its tests instead of losing them. */
const EXPECTED: [string, boolean][] =
  process.platform === 'darwin'
    ? [['sandbox-exec', true]]
    : [
        ...MAIN_SANDBOXES,
        // Where bubblewrap works, user namespaces do.
        ['landlock in a network namespace', requires('landlock', 'bubblewrap')],
        ['landlock', requires('landlock')],
      ];

const folder = await mkdtemp(join(tmpdir(), 'reelhost-sandbox-'));
const notes: string[] = [];
const parts: SelectionParts = {
  ...(await selectionParts(folder)),
  note: (mechanism, reason) => notes.push(`${mechanism}: ${reason}`),
};
const sandboxes = await usableSandboxes(parts);

const home = await mkdtemp(join(folder, 'home-'));
const [session, outside] = [join(home, 'session'), join(home, 'outside')];
const READS_OUTSIDE = [
  ['-i', `${outside}/private.ts`, '-c', 'copy', 'a.ts'],
  ['-i', '../outside/private.ts', '-c', 'copy', 'b.ts'],
  ['-i', 'link/private.ts', '-c', 'copy', 'c.ts'],
  ['-allowed_extensions', 'ALL', '-i', 'playlist.m3u8', '-c', 'copy', 'd.ts'],
  ['-f', 'lavfi', '-i', `movie=${outside}/private.ts`, '-frames:v', '1', 'e.png'],
  [
    '-f',
    'lavfi',
    '-i',
    `color=size=64x64:duration=1,drawtext=textfile=${outside}/private.txt`,
    '-frames:v',
    '1',
    'f.png',
  ],
];

const ffmpeg = (by: Sandbox, ...argv: string[]) => run(by, parts.ffmpeg, '-nostdin', '-v', 'error', '-y', ...argv);

const run = (by: Sandbox, program: string, ...argv: string[]) =>
  runWrapped(by.wrap({ program, argv, sessionDir: session, environment: parts.environment }), session);

beforeAll(async () => {
  await mkdir(session);
  await mkdir(outside, { recursive: true });
  expect(
    await ffmpeg(noSandbox, '-f', 'lavfi', '-i', 'testsrc=duration=1:size=160x90', join(outside, 'private.ts')),
  ).toMatchObject({ exitCode: 0 });
  await writeFile(
    join(session, 'playlist.m3u8'),
    `#EXTM3U\n#EXT-X-TARGETDURATION:2\n#EXTINF:1,\n${outside}/private.ts\n#EXT-X-ENDLIST\n`,
  );
  await writeFile(join(outside, 'private.txt'), 'private');
  await symlink(outside, join(session, 'link'));
  // The control: without a sandbox, each of them succeeds.
  for (const argv of READS_OUTSIDE) {
    expect(await ffmpeg(noSandbox, ...argv), argv.join(' ')).toMatchObject({ exitCode: 0 });
    await rm(join(session, argv.at(-1) as string));
  }
});
afterAll(() => {
  delete process.env['REELHOST_SANDBOX_PATH'];
  return rm(folder, { recursive: true, force: true });
});

for (const [name, isThere] of EXPECTED) describe.runIf(isThere)(`in ${name}`, () => describeSandbox(name));
for (const [gpu, devices] of Object.entries(gpuProfiles(join(folder, 'host')))) {
  for (const [name, isThere] of MAIN_SANDBOXES)
    describe.runIf(isThere)(`in ${name} with the ${gpu} profile`, () => describeSandbox(name, devices));
}

function describeSandbox(name: string, devices?: ShownDevices) {
  const sandbox = withDevices(sandboxes.get(name) as Sandbox, devices);
  beforeAll(async () => {
    expect(sandbox?.network, notes.join('\n')).toBe(
      name === 'landlock' || name.endsWith('namespace') ? 'open' : 'closed',
    );
    await rm(join(session, 'text.mp4'), { force: true });
  });

  it('runs ordinary work: encode, and text with the bundled font', async () => {
    const made = await ffmpeg(
      sandbox,
      '-f',
      'lavfi',
      '-i',
      'color=size=160x90:rate=5:duration=1',
      '-vf',
      'drawtext=text=Hello:fontsize=20:fontcolor=white',
      'text.mp4',
    );
    expect(made).toMatchObject({ exitCode: 0 });
    expect((await readFile(join(session, 'text.mp4'))).length).toBeGreaterThan(500);
  });

  it('shows nothing outside the session to raw argvs: absolute paths, parents, symlinks, playlists, filters', async () => {
    for (const argv of READS_OUTSIDE) {
      const { exitCode } = await ffmpeg(sandbox, ...argv);
      expect(exitCode, argv.join(' ')).not.toBe(0);
    }
    await ffmpeg(sandbox, '-i', 'text.mp4', '-c', 'copy', join(outside, 'written.mp4'));
    await ffmpeg(sandbox, '-i', 'text.mp4', '-c', 'copy', '../written.mp4');
    await expect(readFile(join(outside, 'written.mp4'))).rejects.toMatchObject({ code: 'ENOENT' });
    await expect(readFile(join(home, 'written.mp4'))).rejects.toMatchObject({ code: 'ENOENT' });
  });

  if (name === 'bubblewrap')
    it('lets a taken-over program write to its session only, and shows it no path of the owner', async () => {
      const script = `
      for at in /x /dev/x /dev/shm/x /proc/x /usr/x /session/x; do (: > $at) 2>/dev/null && echo "wrote $at" >&2; done
      read -r line < /proc/1/cmdline; echo "process 1: $line" >&2
      while read -r key value; do [ "$key" = Seccomp: ] && echo "filter $value" >&2; done < /proc/self/status; exit 0`;
      const { log } = await run(sandbox, await realpath('/bin/sh'), '-c', script);
      expect(log.match(/wrote .*/g)).toEqual(['wrote /session/x']);
      expect(log).toMatch(/^process 1: .*bwrap/m);
      expect(log).not.toContain(folder);
      expect(log).toContain('filter 2');
      await rm(join(session, 'x'));
    });

  it('cannot reach the network, or is reported as open', async () => {
    const trap = await openLoopbackTrap();
    try {
      const attempts = [
        ['-i', 'text.mp4', '-c', 'copy', '-f', 'mpegts', `tcp://127.0.0.1:${trap.tcp}`],
        ['-i', 'text.mp4', '-c', 'copy', '-f', 'mpegts', `udp://127.0.0.1:${trap.udp}`],
        ['-i', `http://127.0.0.1:${trap.tcp}/in.mp4`, '-t', '1', '-rw_timeout', '500000', 'got.mp4'],
        ['-f', 'lavfi', '-i', `movie=tcp\\\\://127.0.0.1\\\\:${trap.tcp}`, '-frames:v', '1', 'g.png'],
      ];
      for (const argv of attempts.slice(0, name === 'landlock' ? 2 : 4)) await ffmpeg(sandbox, ...argv);
      expect(await trap.reached()).toEqual(name === 'landlock' ? ['tcp', 'udp'] : []);
    } finally {
      await trap.close();
    }
  });
}

describe('the choice of a sandbox', () => {
  it('takes the first that passes its self-test, and reports why others failed', async () => {
    const [first] = sandboxes.values();
    expect((await selectSandbox('auto', parts)).name).toBe(first?.name ?? 'none');
    // A machine without any mechanism is legitimate; there the choice must say so, and why.
    if (first === undefined) expect(notes.length).toBeGreaterThan(0);
    expect(await reportSandbox(process.env)).toMatchObject({
      name: first?.name ?? 'none',
      network: first?.network ?? 'open',
    });
  });

  it('prefers a sandbox that closes the network', () => {
    const networks = [...sandboxes.values()].map(({ network }) => network);
    expect(networks).toEqual([...networks].sort());
  });

  it('does not trust one whose canary can be read, or that breaks the work', async () => {
    const trial = async (sandbox: Sandbox): Promise<string> => {
      const result = await selfTest(sandbox, parts);
      return result.holds ? 'holds' : result.reason;
    };
    expect(await trial({ ...noSandbox, name: 'landlock' })).toContain('could be read');
    const broken: Sandbox = {
      ...noSandbox,
      name: 'bubblewrap',
      wrap: (command) => ({ ...command, program: '/bin/false' }),
    };
    expect(await trial(broken)).toContain('work inside a session failed');
    const missing: Sandbox = {
      ...noSandbox,
      name: 'bubblewrap',
      wrap: (command) => ({ ...command, program: '/nowhere/bwrap' }),
    };
    expect(await trial(missing)).toContain('ENOENT');
  });

  it.runIf(requires('landlock'))('does not trust one whose network can be reached', async () => {
    const boasting: Sandbox = { ...(sandboxes.get('landlock') as Sandbox), network: 'closed' };
    expect(await selfTest(boasting, parts)).toEqual({
      holds: false,
      reason: 'the network could be reached by tcp and udp',
    });
  });

  it('refuses to go on without one where one is required', async () => {
    const before = process.env['REELHOST_SANDBOX_PATH'];
    const fake = join(folder, 'fake');
    await mkdir(fake);
    for (const name of ['bwrap', 'setpriv', 'unshare']) {
      // A pretender that runs the program without any protection.
      await writeFile(
        join(fake, name),
        '#!/bin/sh\n[ "$1" = --help ] && { echo --disable-userns --landlock-access --seccomp-filter; exit 0; }\nexit 1\n',
      );
      await chmod(join(fake, name), 0o755);
    }
    process.env['REELHOST_SANDBOX_PATH'] = fake;
    try {
      await expect(selectSandbox('required', parts)).rejects.toBeInstanceOf(SandboxMissing);
      expect((await selectSandbox('auto', parts)).name).toBe('none');
    } finally {
      if (before === undefined) delete process.env['REELHOST_SANDBOX_PATH'];
      else process.env['REELHOST_SANDBOX_PATH'] = before;
    }
    expect((await selectSandbox('off', parts)).name).toBe('none');
  });

  it('writes a Seatbelt profile that hides other processes and what lies around ffmpeg', async () => {
    await mkdir(join(folder, 'ports/lib'), { recursive: true });
    const profile = seatbeltProfile(join(folder, 'ports/bin/ffmpeg'), '/session', []);
    const folders = [...profile.matchAll(/subpath "([^"]*)"/g)].map(([, path]) => `${path}/`);
    const isReadable = (path: string) => folders.some((each) => path.startsWith(each));
    const needed = [join(folder, 'ports/lib/x.dylib'), '/opt/homebrew/Cellar/x264/lib/x.dylib'];
    const hidden = [
      join(folder, 'ports/bin/tax.pdf'),
      '/opt/homebrew/var/db',
      '/usr/local/etc/key',
      '/System/Volumes/Data/Users/a',
    ];
    expect([...needed, ...hidden].filter(isReadable)).toEqual(needed);
    expect(profile).toContain('(deny process-info*)');
    expect(profile).not.toContain('(allow sysctl-read)');
  });

  it('writes a Seatbelt profile that names the session and denies the network', () => {
    const profile = seatbeltProfile('/opt/homebrew/bin/ffmpeg', '/private/var/s "1"', ['/fonts']);
    expect(profile).toContain('(deny default)');
    expect(profile).toContain('(deny network*)');
    expect(profile).toContain('(allow file-read* file-write* (subpath "/private/var/s \\"1\\""))');
    expect(profile.split('(').length).toBe(profile.split(')').length);
  });
});

/** The rights that depend on the job or on the kernel. Perl makes the system calls that ffmpeg has no option for. */
import { chmodSync, mkdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { gpuProfiles } from '../probe/gpu-tree.test-kit.js';
import { noSandbox, type Sandbox, type SandboxCommand } from './sandbox.js';
import { MAIN_SANDBOXES, makeSandbox, runWrapped, selectionParts, withDevices } from './sandbox.test-kit.js';
import { selfTest } from './self-test.js';

const scope = new Scope();
afterAll(() => scope.close());
const folder = await scope.tempDir('rights');
const parts = await selectionParts(folder);
const [sessionDir, outside] = [join(folder, 'session'), join(folder, 'outside.txt')];
mkdirSync(sessionDir);
const SETXATTR = process.arch === 'x64' ? 188 : 5;
/** Version 2, then rw- for the owner, the group and others. */
const OPEN_ACL = 'my $n = "system.posix_acl_access", my $v = pack("V(vvV)3", 2, map { $_, 6, -1 } 1, 4, 32), 28, 0';

const profiles = Object.entries({ CPU: undefined, ...gpuProfiles(join(folder, 'host')) });

async function allows(sandbox: Sandbox, call: string, more: Partial<SandboxCommand> = {}) {
  const argv = ['-e', `print((${call}) ? "yes" : "no")`, outside];
  const command = sandbox.wrap({ program: '/usr/bin/perl', argv, sessionDir, environment: {}, ...more });
  const { out, log } = await runWrapped(command, sessionDir);
  expect(out, log).toMatch(/^(yes|no)$/);
  return out === 'yes';
}

describe.each(MAIN_SANDBOXES)('%s', (name, isThere) => {
  const test = it.runIf(isThere && requires('program:perl'));

  test('gives a GPU job what CUDA needs to start', async () => {
    const sandbox = await makeSandbox(name, parts);
    const devices = { nodes: [], reads: [], links: [] };
    const memfd = `syscall(${process.arch === 'x64' ? 319 : 279}, my $name = "x", 0) >= 0`;
    expect(await allows(sandbox, memfd)).toBe(false);
    expect(await allows(sandbox, memfd, { devices })).toBe(true);
    expect(await allows(sandbox, 'open(F, ">", "/proc/self/task/$$/comm") && syswrite(F, "cuda")', { devices })).toBe(
      true,
    );
    expect(await allows(sandbox, 'socket(S, 2, 1, 0)', { devices })).toBe(false);
  });

  test.each(profiles)('%s: exposes extra paths read-only, and only to the job that has them', async (_, devices) => {
    const sandbox = withDevices(await makeSandbox(name, parts), devices);
    writeFileSync(outside, 'kept');
    const reads = [outside, join(folder, 'missing')];
    expect(await allows(sandbox, 'open(F, "<", $ARGV[0])', { reads })).toBe(true);
    expect(await allows(sandbox, 'open(F, ">>", $ARGV[0])', { reads })).toBe(false);
    expect(await allows(sandbox, 'open(F, "<", $ARGV[0])')).toBe(false);
  });

  test.each(profiles)(
    "%s: lets a program use a pin's link, but change neither content nor mode",
    async (_, devices) => {
      const sandbox = withDevices(await makeSandbox(name, parts), devices);
      const pinFolder = `${sessionDir}+pins`;
      const pin = join(pinFolder, 'pin');
      mkdirSync(pinFolder, { recursive: true });
      const attempt = async (by: Sandbox, call: string) => {
        for (const path of [pin, join(sessionDir, 'in'), join(sessionDir, 'new')]) rmSync(path, { force: true });
        writeFileSync(pin, 'kept', { mode: 0o600 });
        symlinkSync('../session+pins/pin', join(sessionDir, 'in'));
        const isAllowed = await allows(by, call, { pinFolder });
        const isIntact =
          statSync(pin, { throwIfNoEntry: false })?.mode === 0o100600 && readFileSync(pin, 'utf8') === 'kept';
        return { isAllowed, isIntact };
      };
      expect(sandbox.protectsPins).toBe(true);
      for (const call of [
        'open(F, "<", "in") && <F> eq "kept"',
        'open(F, ">", "new") && rename("new", "in")',
        'unlink("in")',
      ])
        expect(await attempt(sandbox, call), call).toEqual({ isAllowed: true, isIntact: true });
      for (const call of [
        'open(F, "+<", "in") && syswrite(F, "x")',
        'open(F, "<", "in") && open(G, ">", "/proc/self/fd/" . fileno(F))',
        'truncate("in", 0)',
        'sysopen(F, "in", 01000)',
        'chmod(0666, "in")',
        'open(F, "<", "in") && chmod(0666, *F)',
        `syscall(${SETXATTR}, my $path = "in", ${OPEN_ACL}) == 0`,
        'link(readlink("in"), "new") && open(F, ">", "new")',
        'rename(readlink("in"), "new")',
        'unlink(readlink("in"))',
      ]) {
        expect(await attempt(sandbox, call), call).toEqual({ isAllowed: false, isIntact: true });
        expect(await attempt(noSandbox, call), call).toEqual({ isAllowed: true, isIntact: false });
      }
    },
  );
});

it.runIf(requires('landlock'))('Landlock without the filter gets no pins, because it allows chmod', async () => {
  expect((await makeSandbox('landlock', parts)).protectsPins).toBe(false);
});

it.runIf(requires('landlock', 'program:perl'))('no ACL changes the mode of a file outside the session', async () => {
  const sandbox = await makeSandbox('landlock with a call filter', parts);
  const [first, acl] = [SETXATTR, OPEN_ACL];
  for (const call of [
    `syscall(${first}, $ARGV[0], ${acl}) == 0`,
    `syscall(${first + 1}, $ARGV[0], ${acl}) == 0`,
    `open(F, "<", $ARGV[0]) && syscall(${first + 2}, fileno(F), ${acl}) == 0`,
  ]) {
    writeFileSync(outside, 'kept');
    chmodSync(outside, 0o600);
    await allows(sandbox, call, { reads: [outside] });
    expect(statSync(outside).mode & 0o777, call).toBe(0o600);
    await allows(noSandbox, call);
    expect(statSync(outside).mode & 0o777, call).toBe(0o666);
  }
});

it.runIf(requires('landlock', 'program:perl')).each([
  ['5.15', '*refer*|*truncate*'],
  ['6.1', '*truncate*'],
])('Landlock holds with the rights of Linux %s', async (_, unknown) => {
  const real = join(process.env['REELHOST_LANDLOCK_PATH'] ?? '', 'setpriv');
  const old = await scope.tempDir('old');
  const script = `#!/bin/sh\nfor a; do case "$a" in -e) break;; fs|*ioctl-dev*|*resolve-unix*|${unknown}) exit 127;; esac; done\nexec "${real}" "$@"\n`;
  writeFileSync(join(old, 'setpriv'), script, { mode: 0o755 });
  vi.stubEnv('REELHOST_SANDBOX_PATH', old);
  onTestFinished(() => void vi.unstubAllEnvs());

  const sandbox = await makeSandbox('landlock with a call filter', parts);
  expect(await selfTest(sandbox, parts)).toEqual({ holds: true, network: 'closed' });
  // O_TRUNC with access modes 0, 1 and 3.
  for (const call of [
    'truncate($ARGV[0], 0)',
    ...['01000', '01001', '01003'].map((flags) => `sysopen(F, $ARGV[0], ${flags})`),
  ]) {
    writeFileSync(outside, 'kept');
    await allows(sandbox, call, { reads: [outside] });
    expect(readFileSync(outside, 'utf8'), call).toBe('kept');
    await allows(noSandbox, call);
    expect(readFileSync(outside, 'utf8'), call).toBe('');
  }
  await expect(makeSandbox('landlock', parts)).rejects.toThrow('Linux 6.2');
});

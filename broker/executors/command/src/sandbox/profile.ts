/**
 * Defines the sandbox profile for tasks: the visible system folders, the environment variables and the system call
 * filter.
 *
 * Unlike ffmpeg's profile it has no `--die-with-parent`, which would kill the `xz` of `> >(xz > out.xz)` when the
 * program exits. Its filter lets a program send signals, change file modes and open sockets, because the sandbox's
 * namespaces confine the effects.
 */

import type { BubblewrapOptions } from '@reelhost/session-ops/sandbox/bubblewrap';
import { BPF, callFilter, type Instruction, refusals } from '@reelhost/session-ops/sandbox/call-filter';
import type { RefusedCall } from '@reelhost/session-ops/sandbox/call-numbers';
import { STORES, SYSTEM_DATA } from '@reelhost/session-ops/sandbox/system-paths';

/**
 * The system paths that the sandbox shows, if they exist. Java and Chromium need all of `/etc`, and ImageMagick keeps
 * its security policy there.
 */
export const SYSTEM: readonly string[] = [
  ...['/usr', '/etc', '/bin', '/sbin', '/lib', '/lib32', '/lib64', '/libx32'],
  ...STORES,
  '/run/current-system/sw',
  '/var/cache/fontconfig',
  // Debian keeps generated TeX formats, font maps and dictionaries in these folders, as well as Ruby's gems.
  ...['/var/lib/texmf', '/var/lib/ghostscript', '/var/lib/aspell', '/var/lib/ispell', '/var/lib/gems'],
  ...SYSTEM_DATA.filter((path) => path.startsWith('/sys/')),
];

/**
 * The environment variables that every sandboxed program gets. Others are dropped unless the configuration names them,
 * because they may hold a secret, such as a proxy's password, or name paths that the sandbox hides.
 */
const COMMON_VARIABLES = /^(?:PATH|HOME|USER|LANG|LC_\w+|TZ|PYTHONUNBUFFERED|REELHOST_JOB_ID|REELHOST_USES_\w+)$/;

const REFUSED_CALLS: readonly RefusedCall[] = [
  'io_uring_setup',
  'ptrace',
  'process_vm_readv',
  'process_vm_writev',
  'pidfd_getfd',
  'add_key',
  'request_key',
  'keyctl',
];
/**
 * The allowed socket families: Unix, IPv4, IPv6 and netlink. A network namespace isolates these, but not others such as
 * vsock.
 */
const SOCKET_FAMILIES = [1, 2, 10, 16];
const CLONE_NEWUSER = 0x1000_0000;
const CLONE3 = 435;
const ENOSYS = 38;

/** @param named the variables that the configuration names */
export function sandboxVariables(
  env: Readonly<Record<string, string>>,
  named: readonly string[],
): Record<string, string> {
  const kept = Object.entries(env).filter(([name]) => COMMON_VARIABLES.test(name) || named.includes(name));
  return { TMPDIR: '/tmp', ...Object.fromEntries(kept) };
}

/**
 * Returns the system call filter, or undefined for an architecture whose call numbers are unknown. Without a filter, a
 * job can create user namespaces if bubblewrap is older than 0.8.
 */
export function taskFilter(architecture: string, { disableUserns }: BubblewrapOptions): Uint8Array | undefined {
  return callFilter(architecture, ({ numbers, socketpair, clone, unshare }) => [
    ...refusals(REFUSED_CALLS.flatMap((call) => numbers[call] ?? [])),
    ...usualFamiliesOnly(numbers.socket),
    ...usualFamiliesOnly(socketpair),
    ...(disableUserns ? [] : noUserNamespaces([clone, unshare])),
  ]);
}

function usualFamiliesOnly(call: number): Instruction[] {
  const { ALLOW, ARGUMENTS_AT, JUMP_IF_EQUAL, LOAD, REFUSE, RETURN } = BPF;
  const count = SOCKET_FAMILIES.length;
  return [
    [JUMP_IF_EQUAL, 0, count + 3, call],
    [LOAD, 0, 0, ARGUMENTS_AT],
    ...SOCKET_FAMILIES.map((family, at): Instruction => [JUMP_IF_EQUAL, count - at, 0, family]),
    [RETURN, 0, 0, REFUSE],
    [RETURN, 0, 0, ALLOW],
  ];
}

/**
 * Returns rules that forbid new user namespaces. A filter cannot read the flags of `clone3`, so that call fails with
 * ENOSYS, and the C library falls back on `clone`.
 */
function noUserNamespaces(calls: readonly number[]): Instruction[] {
  const { ALLOW, AND, ARGUMENTS_AT, ERRNO, JUMP_IF_EQUAL, LOAD, REFUSE, RETURN } = BPF;
  return [
    [JUMP_IF_EQUAL, 0, 1, CLONE3],
    [RETURN, 0, 0, ERRNO | ENOSYS],
    ...calls.flatMap((call): Instruction[] => [
      [JUMP_IF_EQUAL, 0, 5, call],
      [LOAD, 0, 0, ARGUMENTS_AT],
      [AND, 0, 0, CLONE_NEWUSER],
      [JUMP_IF_EQUAL, 1, 0, 0],
      [RETURN, 0, 0, REFUSE],
      [RETURN, 0, 0, ALLOW],
    ]),
  ];
}

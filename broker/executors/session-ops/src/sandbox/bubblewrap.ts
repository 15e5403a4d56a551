/**
 * Builds the basic bubblewrap sandbox, which needs no privileges. A program gets its own namespaces for users, files,
 * network, processes and IPC, and has no network, no capabilities and a read-only root. A `Profile` adds the mounts and
 * the system call filter for one kind of program.
 *
 * bubblewrap reads its options from a pipe. On the command line they would reveal the owner's folders, because a
 * sandboxed program can read the command line of its process 1.
 */
import { lstatSync, readlinkSync } from 'node:fs';
import { release } from 'node:os';
import { systemFolders, systemProgram } from '@reelhost/daemon/platform/system-folders';
import { PRLIMIT } from '../process/kernel-limits.js';

/** What the bubblewrap and the kernel of this host can do. */
export interface BubblewrapOptions {
  /** Whether bubblewrap supports `--disable-userns` and `--size`, as it does from version 0.8. */
  disableUserns: boolean;
  /** The maximum number of processes and threads, if the kernel counts them per namespace. */
  processes: number | undefined;
}

/** The mounts and the system call filter for one kind of program. */
export interface Profile {
  /** Options of bubblewrap, in their order. */
  readonly words: readonly string[];
  readonly filter: Uint8Array | undefined;
}

/** A command line that runs a program in a sandbox. `inputs` must be piped to its descriptors 3 and 4. */
export interface ConfinedCommand {
  readonly program: string;
  readonly argv: readonly string[];
  readonly inputs: readonly Uint8Array[];
}

/** Wraps `command` so that it runs in a sandbox. `bwrap` is the absolute path of bubblewrap. */
export function confined(
  bwrap: string,
  { disableUserns, processes }: BubblewrapOptions,
  { words, filter }: Profile,
  command: readonly string[],
): ConfinedCommand {
  const counted = processes !== undefined && PRLIMIT !== undefined ? [PRLIMIT, `--nproc=${processes}`, '--'] : [];
  const all = [
    '--unshare-all',
    '--unshare-user',
    ...(disableUserns ? ['--disable-userns'] : []),
    '--new-session',
    '--cap-drop',
    'ALL',
    '--proc',
    '/proc',
    '--dev',
    '/dev',
    ...(filter ? ['--seccomp', '4'] : []),
    ...words,
    '--remount-ro',
    '/dev',
    '--remount-ro',
    '/',
  ];
  return {
    program: bwrap,
    argv: ['--args', '3', '--', ...counted, ...command],
    inputs: [Buffer.from(all.map((word) => `${word}\0`).join('')), ...(filter ? [filter] : [])],
  };
}

/** Derives the host's options from `help`, the output of `bwrap --help`. */
export function bubblewrapOptions(help: string, processes: number | undefined): BubblewrapOptions {
  // Limit processes only on Linux 5.14 and later, which count them per user namespace. Older kernels would count all
  // processes of the user against the limit.
  const [major = 0, minor = 0] = release().split('.').map(Number);
  const countsPerNamespace = major > 5 || (major === 5 && minor >= 14);
  return { disableUserns: help.includes('--disable-userns'), processes: countsPerNamespace ? processes : undefined };
}

/** Returns the options for an empty, writable folder in memory. */
export function memoryFolder(path: string, bytes: number, { disableUserns }: BubblewrapOptions): string[] {
  return [...(disableUserns ? ['--size', String(bytes)] : []), '--tmpfs', path];
}

/**
 * Returns bubblewrap's options for mounting those of `folders` that exist. A folder that is a link on the host becomes
 * the same link inside.
 */
export function systemMounts(folders: readonly string[]): string[] {
  return folders.flatMap((path) => {
    try {
      const seen = lstatSync(path);
      if (seen.isSymbolicLink()) return ['--symlink', readlinkSync(path), path];
      return seen.isDirectory() ? ['--ro-bind', path, path] : [];
    } catch {
      return [];
    }
  });
}

/**
 * Finds a sandboxing tool such as `bwrap`. Only system folders are searched, because a tool from an arbitrary PATH
 * cannot be trusted. REELHOST_SANDBOX_PATH adds a folder, for tests and unusual systems.
 */
export function sandboxProgram(name: string, env: NodeJS.ProcessEnv = process.env): string | undefined {
  const extra = env['REELHOST_SANDBOX_PATH'];
  return systemProgram(name, [...(extra ? [extra] : []), ...systemFolders()]);
}

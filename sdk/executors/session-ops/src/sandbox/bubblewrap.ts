/**
 * Builds the sandbox that all profiles share: namespaces of its own for users, files, network, processes and IPC, made
 * by bubblewrap without privileges. A program has no network, no capabilities and a read-only root. A profile adds the
 * mounts and the system call filter for one kind of program.
 *
 * The options go through a pipe and not through the command line, because a child can read the command line of its
 * process 1, which would name the owner's folders.
 */
import { lstatSync, readlinkSync } from 'node:fs';
import { release } from 'node:os';
import { systemFolders, systemProgram } from '@reelhost/daemon/internal';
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

/** A command line, and what it must find at its descriptors 3 and 4. */
export interface ConfinedCommand {
  readonly program: string;
  readonly argv: readonly string[];
  readonly inputs: readonly Uint8Array[];
}

/** Puts `command` into a sandbox. `bwrap` is the absolute path of that program. */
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
  // Linux 5.14 and later count processes per user namespace. Before, all processes of the user would count.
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
 * Finds a program that confines others, in system folders only, because one from an arbitrary PATH cannot be trusted.
 * REELHOST_SANDBOX_PATH adds a folder, for tests and unusual systems.
 */
export function sandboxProgram(name: string, env: NodeJS.ProcessEnv = process.env): string | undefined {
  const extra = env['REELHOST_SANDBOX_PATH'];
  return systemProgram(name, [...(extra ? [extra] : []), ...systemFolders()]);
}

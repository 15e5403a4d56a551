/**
 * Linux, first choice: namespaces of its own for users, files, network, processes and IPC, made by bubblewrap without
 * privileges. A child sees the program, the system's libraries, our fonts and the session (as /session). It has no
 * network and no capabilities, a call filter, and it dies with us.
 *
 * The options go through a pipe and not through the command line, because a child can read the command line of its
 * process 1: it would name the owner's folders. Nothing but the session and a small /tmp can be written: other folders
 * would lie in memory.
 */
import { existsSync, lstatSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { PRLIMIT } from '@reelhost/session-ops/process/kernel-limits';
import type { ReadableParts, Sandbox, SandboxCommand, ShownDevices, WrappedCommand } from './sandbox.js';
import { socketFilter } from './seccomp.js';
import { LIBRARY_FOLDERS, librariesOf, SYSTEM_DATA } from './system-paths.js';

/** The session's directory as the child sees it. */
export const SESSION_MOUNT = '/session';
/** Room in the child's own /tmp, bytes. Nothing we run needs it; it is not part of the disk quota, so it is small. */
const TMP_BYTES = 16 * 1024 * 1024;

/** What the sandbox of this computer can do. */
export interface BubblewrapOptions {
  /** Whether its version knows `--disable-userns` and `--size` (0.8). */
  disableUserns: boolean;
  /** Most processes and threads, where the kernel counts them per namespace. */
  processes: number | undefined;
}

/** `bwrap` is the absolute path of the program. */
export function bubblewrap(bwrap: string, readable: ReadableParts, options: BubblewrapOptions): Sandbox {
  const fixed = [
    '--unshare-all',
    '--unshare-user',
    ...(options.disableUserns ? ['--disable-userns'] : []),
    '--die-with-parent',
    '--new-session',
    '--cap-drop',
    'ALL',
    ...libraries(),
    '--proc',
    '/proc',
    '--dev',
    '/dev',
    ...(options.disableUserns ? ['--size', String(TMP_BYTES)] : []),
    '--tmpfs',
    '/tmp',
    ...readable.paths.flatMap((path) => ['--ro-bind', path, path]),
  ];
  const { processes } = options;
  const counted = processes !== undefined && PRLIMIT !== undefined ? [PRLIMIT, `--nproc=${processes}`, '--'] : [];
  if (counted[0] !== undefined) fixed.push('--ro-bind', counted[0], counted[0]);
  return {
    name: 'bubblewrap',
    network: 'closed',
    showsFiles: true,
    protectsPins: true,
    wrap(command: SandboxCommand): WrappedCommand {
      const { program, argv, sessionDir, pinFolder, files = [], reads = [], devices } = command;
      const filter = socketFilter(process.arch, { devices });
      const shown = files.flatMap(({ name, path }) => ['--ro-bind', path, `${SESSION_MOUNT}/${name}`]);
      // Beside the session, where its relative links lead.
      const pins = pinFolder === undefined ? [] : ['--ro-bind', pinFolder, `/${basename(pinFolder)}`];
      const session = ['--bind', sessionDir, SESSION_MOUNT, ...pins, ...shown, '--chdir', SESSION_MOUNT];
      const closed = ['--remount-ro', '/dev', '--remount-ro', '/'];
      // The sandbox has a /proc of its own, which shows drivers too.
      const drivers = devices?.reads.filter((path) => !path.startsWith('/proc/')) ?? [];
      const own = readOnly([...installationOf(program), ...reads, ...drivers]);
      const words = [
        ...fixed,
        ...(filter ? ['--seccomp', '4'] : []),
        ...own,
        ...deviceMounts(devices),
        ...session,
        ...closed,
      ];
      return {
        program: bwrap,
        argv: ['--args', '3', '--', ...counted, program, ...argv],
        inputs: [Buffer.from(words.map((word) => `${word}\0`).join('')), ...(filter ? [filter] : [])],
        // The environment passes through bubblewrap as it is: it was built from nothing, and the marker must reach the
        // child.
        environment: { ...command.environment, HOME: '/tmp', TMPDIR: '/tmp' },
      };
    },
    roots: (sessionDir) => [sessionDir, SESSION_MOUNT],
  };
}

/** A plain bind of a device node could not be opened. */
function deviceMounts(devices: ShownDevices | undefined): string[] {
  if (devices === undefined) return [];
  const { nodes, links } = devices;
  return [
    ...nodes.flatMap((path) => ['--dev-bind', path, path]),
    ...links.flatMap(({ path, target }) => ['--symlink', target, path]),
  ];
}

/** A library folder that is a link on the host becomes the same link inside. */
function libraries(): string[] {
  const mounts: string[] = [];
  for (const path of LIBRARY_FOLDERS) {
    let link: string | undefined;
    try {
      const seen = lstatSync(path);
      if (seen.isSymbolicLink()) link = readlinkSync(path);
      else if (!seen.isDirectory()) continue;
    } catch {
      continue;
    }
    mounts.push(...(link === undefined ? ['--ro-bind', path, path] : ['--symlink', link, path]));
  }
  for (const path of SYSTEM_DATA) mounts.push('--ro-bind-try', path, path);
  return mounts;
}

/** Leaves out a path below another mount: it is visible already, and bubblewrap cannot mount onto a link there. */
function readOnly(paths: readonly string[]): string[] {
  const mounted = [...LIBRARY_FOLDERS, ...SYSTEM_DATA, ...paths];
  return [...new Set(paths)]
    .filter((path) => existsSync(path) && !mounted.some((folder) => path.startsWith(`${folder}/`)))
    .flatMap((path) => ['--ro-bind', path, path]);
}

/** The program and what was installed with it. A package in /opt or /snap has a layout of its own. */
function installationOf(program: string): string[] {
  const bundle = /^\/(?:opt|snap)\/[^/]+/.exec(program)?.[0];
  return bundle === undefined ? [program, ...librariesOf(program)] : [bundle];
}

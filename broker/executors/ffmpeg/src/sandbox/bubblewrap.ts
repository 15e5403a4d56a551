/**
 * Confines ffmpeg with bubblewrap, the first choice on Linux. A child sees the program, the system's libraries, our
 * fonts and the session (as /session). It has a system call filter, and it dies with the executor. Only the session and
 * a small /tmp are writable, because the sandbox's other folders are on a tmpfs, where files would use memory.
 */
import { existsSync } from 'node:fs';
import { basename } from 'node:path';
import { PRLIMIT } from '@reelhost/session-ops/process/kernel-limits';
import { type BubblewrapOptions, confined, memoryFolder, systemMounts } from '@reelhost/session-ops/sandbox/bubblewrap';
import { INFO_WORDS } from '@reelhost/session-ops/sandbox/sandbox-link';
import { LIBRARY_FOLDERS, librariesOf, SYSTEM_DATA } from '@reelhost/session-ops/sandbox/system-paths';
import type { ReadableParts, Sandbox, SandboxCommand, ShownDevices, WrappedCommand } from './sandbox.js';
import { socketFilter } from './seccomp.js';

/** The session's directory as the child sees it. */
export const SESSION_MOUNT = '/session';
/**
 * The size of the child's own /tmp. It is small, because our programs do not need it and the disk quota does not cover
 * it.
 */
const TMP_BYTES = 16 * 1024 * 1024;

/** Returns the bubblewrap sandbox. `bwrap` is the absolute path of bubblewrap's executable. */
export function bubblewrap(bwrap: string, readable: ReadableParts, options: BubblewrapOptions): Sandbox {
  const fixed = [
    '--die-with-parent',
    ...systemMounts(LIBRARY_FOLDERS),
    ...SYSTEM_DATA.flatMap((path) => ['--ro-bind-try', path, path]),
    ...memoryFolder('/tmp', TMP_BYTES, options),
    ...readable.paths.flatMap((path) => ['--ro-bind', path, path]),
  ];
  if (options.processes !== undefined && PRLIMIT !== undefined) fixed.push('--ro-bind', PRLIMIT, PRLIMIT);
  return {
    name: 'bubblewrap',
    network: 'closed',
    showsFiles: true,
    protectsPins: true,
    wrap(command: SandboxCommand): WrappedCommand {
      const { program, argv, sessionDir, pinFolder, files = [], reads = [], devices } = command;
      const { reportsFirstProcess = false } = command;
      const filter = socketFilter(process.arch, { devices });
      const shown = files.flatMap(({ name, path }) => ['--ro-bind', path, `${SESSION_MOUNT}/${name}`]);
      // Mount the pinned sources beside the session directory, because the session's relative links point there.
      const pins = pinFolder === undefined ? [] : ['--ro-bind', pinFolder, `/${basename(pinFolder)}`];
      const session = ['--bind', sessionDir, SESSION_MOUNT, ...pins, ...shown, '--chdir', SESSION_MOUNT];
      // Skip the driver's paths in /proc, because the sandbox mounts a /proc of its own that has them too.
      const drivers = devices?.reads.filter((path) => !path.startsWith('/proc/')) ?? [];
      const own = readOnly([...installationOf(program), ...reads, ...drivers]);
      const words = [
        ...fixed,
        ...own,
        ...deviceMounts(devices),
        ...session,
        ...(reportsFirstProcess ? INFO_WORDS : []),
      ];
      return {
        ...confined(bwrap, options, { words, filter }, [program, ...argv]),
        // Let bubblewrap pass the environment on unchanged. That is safe, because none of it is inherited from the
        // executor, and the child needs the marker variable by which its processes are found.
        environment: { ...command.environment, HOME: '/tmp', TMPDIR: '/tmp' },
        reportsFirstProcess,
      };
    },
    roots: (sessionDir) => [sessionDir, SESSION_MOUNT],
  };
}

/**
 * Returns the arguments that mount a GPU. They use --dev-bind, because a node with a plain bind could not be opened.
 */
function deviceMounts(devices: ShownDevices | undefined): string[] {
  if (devices === undefined) return [];
  const { nodes, links } = devices;
  return [
    ...nodes.flatMap((path) => ['--dev-bind', path, path]),
    ...links.flatMap(({ path, target }) => ['--symlink', target, path]),
  ];
}

/**
 * Returns the arguments that mount these paths read-only. A path below another mount is skipped, because it is visible
 * already, and bubblewrap cannot mount onto a link there.
 */
function readOnly(paths: readonly string[]): string[] {
  const mounted = [...LIBRARY_FOLDERS, ...SYSTEM_DATA, ...paths];
  return [...new Set(paths)]
    .filter((path) => existsSync(path) && !mounted.some((folder) => path.startsWith(`${folder}/`)))
    .flatMap((path) => ['--ro-bind', path, path]);
}

/**
 * Returns the paths to mount for a program: itself and its libraries, or its whole package if that is in /opt or /snap,
 * where the libraries may be in any subfolder.
 */
function installationOf(program: string): string[] {
  const bundle = /^\/(?:opt|snap)\/[^/]+/.exec(program)?.[0];
  return bundle === undefined ? [program, ...librariesOf(program)] : [bundle];
}

/**
 * Confines ffmpeg with Landlock, the second choice on Linux. The rules are set by `setpriv` of util-linux 2.41 or
 * newer. It needs no namespaces, so it works where unprivileged user namespaces are blocked, and in most containers.
 *
 * Landlock restricts only file access. A seccomp filter (seccomp.ts) closes the network. Without it, a network
 * namespace (`unshare`) stops IP traffic but not Unix sockets that have a path, so status and log show the network as
 * open. Landlock's own TCP rules are not used: `setpriv` cannot set them, and they leave UDP and Unix sockets open.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { LIBRARY_FOLDERS, librariesOf, STORES, SYSTEM_DATA } from '@reelhost/session-ops/sandbox/system-paths';
import type { DriverCall, ReadableParts, Sandbox, SandboxCommand, ShownDevices, WrappedCommand } from './sandbox.js';
import { type FilterOptions, socketFilter } from './seccomp.js';

/**
 * The Landlock rights that Linux 5.13 has. They are listed one by one, because plain `fs` requests all rights that
 * setpriv knows, which an older kernel refuses.
 */
const FIRST_RIGHTS = [
  ...['execute', 'write-file', 'read-file', 'read-dir', 'remove-dir', 'remove-file'],
  ...['make-char', 'make-dir', 'make-reg', 'make-sock', 'make-fifo', 'make-block', 'make-sym'],
];
/** Rights that the kernel or setpriv may not know: `refer` came with Linux 5.19, `truncate` with 6.2. */
export const LATER_RIGHTS: readonly string[] = ['refer', 'truncate', 'ioctl-dev', 'resolve-unix'];

const READ = ['read-file', 'read-dir'];
const RUN = [...READ, 'execute'];
const WRITE = [...READ, 'write-file', 'truncate'];
const SESSION = [...WRITE, 'make-reg', 'make-dir', 'remove-file', 'remove-dir', 'refer'];

/**
 * The kernel's files that ffmpeg may read. libnuma reads its CPU mask from `/proc/self/status`. That path refers to
 * ffmpeg's own process, because setpriv opens it for the rule and then execs ffmpeg.
 */
const KERNEL_FILES = ['/dev/urandom', '/dev/random', '/proc/cpuinfo', '/proc/meminfo', '/proc/self/status'];

/**
 * The setpriv arguments that stop a child from inheriting a privileged executor's Linux capabilities. Without
 * privileges there is nothing to drop, and these arguments would fail.
 */
const DROP_CAPABILITIES = ['--inh-caps=-all', '--bounding-set=-all'];
const CAP_SETPCAP = 8n;

/** Each combination of driver calls that the encoders of one job can need. */
const CALL_SETS: readonly DriverCall[][] = [[], ['unix-listener'], ['intel-memory'], ['unix-listener', 'intel-memory']];

/**
 * How a child is kept from the network: by a seccomp filter in a file that the child cannot change, by a network
 * namespace (`unshare` is that program's absolute path), or not at all.
 */
export type NetworkGuard =
  | { kind: 'filter'; filterFile(devices: ShownDevices | undefined): string }
  | { kind: 'namespace'; unshare: string }
  | { kind: 'nothing' };

/**
 * Returns the Landlock sandbox. `setpriv` is the absolute path of a setpriv that supports --landlock-access, and also
 * --seccomp-filter if `guard` is a filter. `laterRights` are those of {@link LATER_RIGHTS} that work on this host.
 */
export function landlock(
  setpriv: string,
  readable: ReadableParts,
  guard: NetworkGuard,
  laterRights: readonly string[],
): Sandbox {
  const handled = [...FIRST_RIGHTS, ...laterRights];
  const allow = (rights: readonly string[], paths: readonly string[]): string[] =>
    paths
      .filter((path) => existsSync(path))
      .map((path) =>
        rule(
          rights.filter((right) => handled.includes(right)),
          path,
        ),
      );
  const fixed = [
    '--no-new-privs',
    ...(mayDropCapabilities() ? DROP_CAPABILITIES : []),
    '--landlock-access',
    `fs:${handled.join(',')}`,
  ];
  // Enter the namespace first, because afterwards Landlock's rules would restrict unshare too.
  const before = guard.kind === 'namespace' ? [guard.unshare, '--user', '--map-current-user', '--net', '--'] : [];
  // Pinned sources are safe only with the seccomp filter, because Landlock itself allows chmod and setxattr.
  const protectsPins = guard.kind === 'filter';
  return {
    name: 'landlock',
    network: guard.kind === 'filter' ? 'closed' : 'open',
    showsFiles: false,
    protectsPins,
    wrap(command: SandboxCommand): WrappedCommand {
      const { program, argv, sessionDir, pinFolder, environment, files = [], reads = [], devices } = command;
      const own = [
        ...allow(RUN, [...LIBRARY_FOLDERS, ...STORES, program, ...librariesOf(program)]),
        ...allow(READ, [
          ...SYSTEM_DATA,
          ...KERNEL_FILES,
          ...readable.paths,
          ...reads,
          ...(protectsPins && pinFolder !== undefined ? [pinFolder] : []),
          ...files.map(({ path }) => path),
        ]),
        ...allow(WRITE, ['/dev/null']),
        ...allow(SESSION, [sessionDir]),
      ];
      if (devices !== undefined) {
        own.push(...allow([...WRITE, 'ioctl-dev'], devices.nodes), ...allow(READ, [...devices.reads, '/proc/self']));
        own.push(...allow(['read-dir'], devices.lists ?? []));
        // CUDA names its threads through `task/<id>/comm`, and fails with error 304 if it cannot.
        own.push(...allow(WRITE, ['/proc/self/task']));
      }
      if (guard.kind === 'filter') own.push('--seccomp-filter', guard.filterFile(devices));
      const [first = setpriv, ...rest] = [...before, setpriv, ...fixed, ...own, program, ...argv];
      return { program: first, argv: rest, environment };
    },
    roots: (sessionDir) => [sessionDir],
  };
}

/**
 * Writes each seccomp filter that a job may need into `folder`. Returns a function that gives the filter file for a
 * job's devices, or undefined if there is no filter for this architecture.
 */
export async function writeFilters(
  folder: string,
  guardsTruncation: boolean,
): Promise<((devices: ShownDevices | undefined) => string) | undefined> {
  const fileOf = (devices: FilterOptions['devices']): string => {
    const parts = devices === undefined ? ['sockets'] : ['gpu', ...[...(devices.calls ?? [])].sort()];
    return join(folder, `${parts.join('+')}.bpf`);
  };
  for (const devices of [undefined, ...CALL_SETS.map((calls) => ({ calls }))]) {
    const bytes = socketFilter(process.arch, { devices, guardsTruncation });
    if (bytes === undefined) return undefined;
    await writeFile(fileOf(devices), bytes, { mode: 0o600 });
  }
  return fileOf;
}

function rule(rights: readonly string[], path: string): string {
  const fitting = isFolder(path) ? rights : rights.filter((right) => right !== 'read-dir');
  return `--landlock-rule=path-beneath:${fitting.join(',')}:${path}`;
}

function isFolder(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false;
}

function mayDropCapabilities(): boolean {
  const effective = /^CapEff:\s*([0-9a-f]+)$/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1] ?? '0';
  return ((BigInt(`0x${effective}`) >> CAP_SETPCAP) & 1n) === 1n;
}

/**
 * Decides from what two probe containers saw whether an engine holds back a hostile program. One has the engine's normal
 * network: it must reach its own listener, or the failures of the other would prove nothing.
 */
import { DELEGATION_FIX } from './enforcement.js';

/** What a container sees of itself. */
export interface ProbeFacts {
  readonly uid: number;
  readonly gid: number;
  readonly groups: readonly number[];
  /** Lines of /proc/self/status. */
  readonly status: Readonly<Record<string, string>>;
  /** Where something is mounted, its file system, and whether this user may write there. */
  readonly mounts: readonly { readonly point: string; readonly type: string; readonly isWritable: boolean }[];
  readonly interfaces: readonly { readonly name: string; readonly isUp: boolean }[];
  /** The interface of each IPv4 and IPv6 route. */
  readonly routes: readonly string[];
  /** Device files that not every container has. */
  readonly devices: readonly string[];
  /** The limits that the kernel keeps; null: none. */
  readonly memoryBytes: number | null;
  readonly processes: number | null;
  readonly cores: number | null;
  readonly workspaceBytes: number;
  readonly workspaceFiles: number;
  /** What a try to write to the root and to make a user namespace ended with. */
  readonly writeToRoot: string;
  readonly userNamespace: string;
  /** Programs and folders that the image lacks. */
  readonly missing: readonly string[];
  /** The listener in the control container. Null if that container has no address. */
  readonly listener: { readonly host: string; readonly port: number } | null;
  /** The outcome of dialling it: `connected`, `silence`, `not tried` or an error code. */
  readonly dial: string;
}

/** What was asked of the engine. */
export interface ProbeExpectation {
  readonly user: number;
  readonly memoryBytes: number;
  readonly processes: number;
  readonly cores: number;
  /** Absent for a volume on disk, which no engine limits. */
  readonly workspaceBytes?: number;
  readonly workspaceFiles?: number;
  /**
   * Podman's own filter of system calls lets programs make user namespaces, Docker's does not. In one they have
   * capabilities over nothing but what they make there.
   */
  readonly allowsUserNamespaces: boolean;
}

/** The kernel knows no way. Any other end, like silence, proves nothing. */
const NO_WAY: ReadonlySet<string> = new Set(['ENETUNREACH', 'EHOSTUNREACH', 'EADDRNOTAVAIL', 'EAFNOSUPPORT']);
const NO_CAPABILITY = /^0+$/;
/** Mounts of every container, and those of them that its user may write to. Rootless engines mount single devices. */
const USUAL =
  /^\/(?:ws|tmp|(?:proc|sys|dev)(?:\/.+)?|etc\/(?:hosts|hostname|resolv\.conf|passwd|group)|run\/(?:\.containerenv|secrets))?$/;
const WRITABLE = /^\/(?:ws|tmp|proc\/.+|dev\/.+)$/;

/** @returns undefined when all is proven, else a sentence that says what is not */
export function probeProblem(control: ProbeFacts, box: ProbeFacts, expected: ProbeExpectation): string | undefined {
  if (box.missing.length > 0) return `the runtime image lacks ${box.missing.join(', ')}`;
  return (
    networkProblem(control, box) ?? rightsProblem(box, expected) ?? mountProblem(box) ?? limitProblem(box, expected)
  );
}

function networkProblem(control: ProbeFacts, box: ProbeFacts): string | undefined {
  if (control.dial !== 'connected')
    return `the probe could not reach its own listener on the default network (${control.dial}), so it cannot prove isolation`;
  if (box.interfaces.length === 0)
    return 'the probe could not list the network interfaces, so it cannot prove isolation';
  // Tunnel drivers put tunl0, sit0 and the like into every namespace. Bringing one up takes a capability.
  const up = box.interfaces.filter(({ name, isUp }) => isUp && name !== 'lo').map(({ name }) => name);
  if (up.length > 0) return `a container without a network has the network interface ${up.join(', ')}`;
  const route = box.routes.find((name) => name !== 'lo');
  if (route !== undefined) return `a container without a network has a route through ${route}`;
  if (!NO_WAY.has(box.dial)) return `a container without a network could dial the probe's listener (${box.dial})`;
  return undefined;
}

/** Podman gives each container with a read-only root these folders, in memory. With cgroup v1 the last is one too. */
const IN_MEMORY = /^\/(?:run|var\/tmp|sys\/fs\/cgroup)$/;

function rightsProblem(box: ProbeFacts, { user, allowsUserNamespaces }: ProbeExpectation): string | undefined {
  if (box.uid !== user || box.gid !== user) return `programs run as user ${box.uid}:${box.gid}, not ${user}:${user}`;
  const groups = box.groups.filter((group) => group !== user);
  if (groups.length > 0) return `programs belong to the groups ${groups.join(', ')}`;
  for (const name of ['CapInh', 'CapPrm', 'CapEff', 'CapBnd', 'CapAmb']) {
    if (!NO_CAPABILITY.test(box.status[name] ?? '')) return `programs have capabilities (${name} ${box.status[name]})`;
  }
  if (box.status['NoNewPrivs'] !== '1') return 'programs could gain privileges';
  if (box.status['Seccomp'] !== '2') return 'the engine filters no system calls (seccomp is off)';
  if (box.userNamespace === 'made' && !allowsUserNamespaces)
    return 'a program could make a user namespace, where it has capabilities';
  return undefined;
}

function mountProblem(box: ProbeFacts): string | undefined {
  if (box.writeToRoot === 'done') return 'a program could write to the root folder';
  for (const { point, type, isWritable } of box.mounts) {
    if (type === 'tmpfs' && IN_MEMORY.test(point)) continue;
    if (!USUAL.test(point) || (isWritable && !WRITABLE.test(point)))
      return `the container can ${isWritable ? 'write to' : 'read'} ${point}, which is not the workspace`;
  }
  if (box.devices.length > 0) return `the container has the devices ${box.devices.join(', ')}`;
  return undefined;
}

function limitProblem(box: ProbeFacts, expected: ProbeExpectation): string | undefined {
  const limits = ['memoryBytes', 'processes', 'cores', 'workspaceBytes', 'workspaceFiles'] as const;
  for (const name of limits) {
    const [found, asked] = [box[name], expected[name]];
    if (asked === undefined) continue;
    // A page or a thousandth of a core may be lost to rounding.
    if (found === null || found > asked * 1.001 + 4_096 * Number(name.endsWith('Bytes')))
      return `the engine ignores the limit on ${LIMIT_NAMES[name]} (${found ?? 'none'} instead of ${asked}); ${DELEGATION_FIX}`;
  }
  return undefined;
}

const LIMIT_NAMES = {
  memoryBytes: 'memory',
  processes: 'processes',
  cores: 'CPU cores',
  workspaceBytes: "the workspace's bytes",
  workspaceFiles: "the workspace's files",
};

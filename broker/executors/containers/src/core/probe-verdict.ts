/**
 * Decides from the reports of two probe containers whether an engine confines a hostile program. The control container
 * has the engine's normal network and must reach its own listener. Otherwise the sandboxed container's failure to reach
 * that listener would prove nothing.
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
  /** The device files beyond those that every container has. */
  readonly devices: readonly string[];
  /** The limits that the kernel enforces. Null means unlimited. */
  readonly memoryBytes: number | null;
  readonly processes: number | null;
  readonly cores: number | null;
  readonly workspaceBytes: number;
  readonly workspaceFiles: number;
  /** The outcomes of trying to write to the root folder and to create a user namespace. */
  readonly writeToRoot: string;
  readonly userNamespace: string;
  /** Programs and folders that the image lacks. */
  readonly missing: readonly string[];
  /** The listener in the control container. Null if that container has no address. */
  readonly listener: { readonly host: string; readonly port: number } | null;
  /** The outcome of connecting to the listener: `connected`, `silence`, `not tried` or an error code. */
  readonly dial: string;
}

/** The user and the limits that were requested from the engine. */
export interface ProbeExpectation {
  readonly user: number;
  readonly memoryBytes: number;
  readonly processes: number;
  readonly cores: number;
  /** The workspace's size limit. It is absent for a volume on disk, which no engine limits. */
  readonly workspaceBytes?: number;
  readonly workspaceFiles?: number;
  /**
   * Whether programs may create user namespaces, which Podman's seccomp profile allows and Docker's does not. Inside
   * one, a program has capabilities only over what it creates there.
   */
  readonly allowsUserNamespaces: boolean;
}

/**
 * The connection errors that mean that the kernel has no network route. Any other outcome, such as a timeout, does not
 * prove isolation.
 */
const NO_WAY: ReadonlySet<string> = new Set(['ENETUNREACH', 'EHOSTUNREACH', 'EADDRNOTAVAIL', 'EAFNOSUPPORT']);
const NO_CAPABILITY = /^0+$/;
/**
 * `USUAL` matches the mounts that every container has, and `WRITABLE` those that its user may write to. Both include
 * paths below `/dev`, because rootless engines mount each device separately.
 */
const USUAL =
  /^\/(?:ws|tmp|(?:proc|sys|dev)(?:\/.+)?|etc\/(?:hosts|hostname|resolv\.conf|passwd|group)|run\/(?:\.containerenv|secrets))?$/;
const WRITABLE = /^\/(?:ws|tmp|proc\/.+|dev\/.+)$/;

/** Returns the first check that the sandbox fails, as a sentence, or undefined if it passes them all. */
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
  // Ignore interfaces that are down. Tunnel drivers add tunl0, sit0 and the like to every network namespace, but a
  // program needs a capability to bring one up.
  const up = box.interfaces.filter(({ name, isUp }) => isUp && name !== 'lo').map(({ name }) => name);
  if (up.length > 0) return `a container without a network has the network interface ${up.join(', ')}`;
  const route = box.routes.find((name) => name !== 'lo');
  if (route !== undefined) return `a container without a network has a route through ${route}`;
  if (!NO_WAY.has(box.dial)) return `a container without a network could dial the probe's listener (${box.dial})`;
  return undefined;
}

/**
 * The tmpfs mounts that Podman adds to a container with a read-only root. With cgroup v1, `/sys/fs/cgroup` is one too.
 */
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
    // Allow the engine to round a limit up by a thousandth, plus one memory page if the limit is in bytes.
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

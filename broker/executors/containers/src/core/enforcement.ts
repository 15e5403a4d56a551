/**
 * Finds, from an engine's `GET /info`, the restrictions that it cannot enforce. The engine would ignore them and start
 * the container anyway.
 */
import type { EngineIdentity } from './engine-identity.js';

const CONTROLLERS = { MemoryLimit: 'memory', PidsLimit: 'pids', CpuCfsQuota: 'cpu', CPUSet: 'cpuset' } as const;

export type Limit = keyof typeof CONTROLLERS;
export type EngineSupport = Readonly<Partial<Record<Limit, boolean>>> & {
  readonly CgroupDriver?: string;
  readonly CgroupVersion?: string;
  readonly SecurityOptions?: readonly string[] | null;
};

/**
 * The advice for a rootless engine that lacks cgroup controllers. systemd delegates the cpu controller to users only
 * since version 252, and cpuset only on request.
 */
export const DELEGATION_FIX =
  'rootless engines need cgroup v2 with its controllers delegated: run "sudo systemctl edit user@.service", ' +
  'add "Delegate=cpu cpuset io memory pids" under [Service], and reboot';

type ReportedEngine = EngineIdentity & { readonly support: EngineSupport };

const seccompOption = (support: EngineSupport): string | undefined =>
  support.SecurityOptions?.find((option) => option.startsWith('name=seccomp'));

/**
 * Whether containers must ask for Docker's built-in seccomp profile, because the engine applies none by default. Any
 * other default stays, since the owner's profile may be stricter.
 */
export function needsBuiltinSeccomp({ container, support }: ReportedEngine): boolean {
  return container === 'docker' && seccompOption(support)?.endsWith('=unconfined') === true;
}

/**
 * Returns why the engine cannot confine containers of this `plan`. Returns undefined if the engine claims to support
 * seccomp, the limits on memory and processes, and the kind of CPU limit that `cpu` names.
 */
export function enforcementProblem(
  { container, containerMode, support }: ReportedEngine,
  cpu: Limit,
  plan: { readonly builtinSeccomp?: boolean } = {},
): string | undefined {
  const seccomp = seccompOption(support);
  if (seccomp === undefined || (seccomp.endsWith('=unconfined') && !plan.builtinSeccomp))
    return 'the engine filters no system calls (seccomp is off)';
  if (containerMode === 'rootless' && support.CgroupVersion === '1')
    return `the engine ignores all limits; ${DELEGATION_FIX}`;
  // Check the reported limits only for Docker, because what Podman puts into these fields is unverified.
  if (container !== 'docker') return undefined;
  const missing = (['MemoryLimit', 'PidsLimit', cpu] as const).filter((limit) => support[limit] === false);
  if (missing.length === 0) return undefined;
  const fix = containerMode === 'rootless' ? DELEGATION_FIX : 'enable that in the kernel';
  return `the engine lacks the cgroup controller ${missing.map((limit) => CONTROLLERS[limit]).join(', ')}; ${fix}`;
}

/** Which restrictions an engine would drop, by its own `GET /info`. It starts such containers all the same. */
import type { EngineIdentity } from './engine-identity.js';

const CONTROLLERS = { MemoryLimit: 'memory', PidsLimit: 'pids', CpuCfsQuota: 'cpu', CPUSet: 'cpuset' } as const;

export type Limit = keyof typeof CONTROLLERS;
export type EngineSupport = Readonly<Partial<Record<Limit, boolean>>> & {
  readonly CgroupVersion?: string;
  readonly SecurityOptions?: readonly string[] | null;
};

/** systemd delegates cpu to users only since version 252, and cpuset only on request. */
export const DELEGATION_FIX =
  'rootless engines need cgroup v2 with its controllers delegated: run "sudo systemctl edit user@.service", ' +
  'add "Delegate=cpu cpuset io memory pids" under [Service], and reboot';

/** Undefined if the engine claims seccomp and the limits on memory, processes and `cpu`. */
export function enforcementProblem(
  { container, containerMode, support }: EngineIdentity & { readonly support: EngineSupport },
  cpu: Limit,
): string | undefined {
  const seccomp = support.SecurityOptions?.find((option) => option.startsWith('name=seccomp'));
  if (seccomp === undefined || seccomp.endsWith('=unconfined'))
    return 'the engine filters no system calls (seccomp is off)';
  if (containerMode === 'rootless' && support.CgroupVersion === '1')
    return `the engine ignores all limits; ${DELEGATION_FIX}`;
  // These fields are Docker's. What Podman puts into them is unverified.
  if (container !== 'docker') return undefined;
  const missing = (['MemoryLimit', 'PidsLimit', cpu] as const).filter((limit) => support[limit] === false);
  if (missing.length === 0) return undefined;
  const fix = containerMode === 'rootless' ? DELEGATION_FIX : 'enable that in the kernel';
  return `the engine lacks the cgroup controller ${missing.map((limit) => CONTROLLERS[limit]).join(', ')}; ${fix}`;
}

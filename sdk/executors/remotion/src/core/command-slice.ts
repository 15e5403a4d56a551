/**
 * Decides whether a command's container competes for the CPU directly with the owner's programs, and so yields to them.
 * Since runc 1.3.2, and in newer versions of crun, the same setting gives a container a higher weight on cgroup v2.
 */

export type CpuPriority = 'low' | 'lowest';

interface EngineReport {
  readonly containerMode: string;
  readonly support: { readonly CgroupDriver?: string };
}

/**
 * Chooses the systemd slice of a command. A container's low CPU weight counts only among its siblings, and in the top
 * slice of the user's systemd those are the owner's programs. On a rootful engine that slice would take the container
 * out of its administrator's limits, and the cgroupfs driver would read the name as a path.
 * @returns undefined for the engine's default
 */
export function commandSlice(priority: CpuPriority | undefined, engine: EngineReport): string | undefined {
  const usesOwnersSystemd = engine.containerMode === 'rootless' && engine.support.CgroupDriver === 'systemd';
  return priority === 'lowest' && usesOwnersSystemd ? '-.slice' : undefined;
}

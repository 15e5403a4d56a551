/**
 * Decides whether a command's container runs in the same systemd slice as the owner's programs, where its low CPU
 * weight makes it yield to them. It yields less with runc 1.3.2 or later and with newer versions of crun, because they
 * convert the same `CpuShares` to a higher weight on cgroup v2.
 */

export type CpuPriority = 'low' | 'lowest';

interface EngineReport {
  readonly containerMode: string;
  readonly support: { readonly CgroupDriver?: string };
}

/**
 * Chooses the systemd slice of a command. A container's low CPU weight counts only against the other members of its
 * slice. So `lowest` uses the top slice of the user's systemd, which holds the owner's programs.
 *
 * This needs a rootless engine with the systemd driver. On a rootful engine the top slice would take the container out
 * of its administrator's limits, and the cgroupfs driver would read the slice's name as a path.
 * @returns undefined for the engine's default
 */
export function commandSlice(priority: CpuPriority | undefined, engine: EngineReport): string | undefined {
  const usesOwnersSystemd = engine.containerMode === 'rootless' && engine.support.CgroupDriver === 'systemd';
  return priority === 'lowest' && usesOwnersSystemd ? '-.slice' : undefined;
}

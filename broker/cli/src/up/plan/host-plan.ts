/** Defines the plan of what a host should run, and compares two such plans. */
import { isDeepStrictEqual } from 'node:util';
import type { UpConfig } from '../../config/config.js';
import type { PartPlan } from '../../config/part.js';
import type { PartChanges } from '../../core/supervisor/host-state.js';

/** A configuration and its processes. */
export interface HostPlan {
  readonly config: UpConfig;
  readonly parts: readonly PartPlan[];
}

/** Compares two plans. */
export function changesBetween(before: HostPlan, after: HostPlan): PartChanges {
  const processes = ({ parts }: HostPlan): Map<string, object> =>
    new Map(parts.map(({ rules: _, ...process }) => [process.name, process]));
  const [old, next] = [processes(before), processes(after)];
  return {
    started: [...next.keys()].filter((name) => !old.has(name)),
    restarted: [...next.keys()].filter((name) => old.has(name) && !isDeepStrictEqual(old.get(name), next.get(name))),
    stopped: [...old.keys()].filter((name) => !next.has(name)),
  };
}

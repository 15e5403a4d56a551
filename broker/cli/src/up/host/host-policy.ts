/**
 * Builds the policy that `up` gives its broker. It is computed in full from the host's state each time, so it cannot
 * miss a change of that state.
 */
import { isDeepStrictEqual } from 'node:util';
import type { ExecutorPolicy, HostPolicy } from '@reelhost/protocol';
import type { UpConfig } from '../../config/config.js';
import type { PartPlan, PartView } from '../../config/part.js';
import { resourcePolicy } from '../../config/resource-table.js';
import { type HostState, isDraining } from '../../core/supervisor/host-state.js';
import { isGivenUp } from '../../core/supervisor/supervision.js';
import type { HostPlan } from '../plan/host-plan.js';
import { standbyRules } from '../plan/standby-rules.js';

/** Returns the broker's policy. `present` lists the components that the supervisor has now. */
export function policyOf(host: HostState, { config, parts }: HostPlan, present: readonly PartView[]): HostPolicy {
  const planned = new Set(parts.map(({ name }) => name));
  const byName = new Map(present.map((part) => [part.name, part]));
  const removed = present.filter(({ name }) => !planned.has(name)).map((part) => withLastRules(host, part));
  const executors = [...parts, ...removed].flatMap((part) =>
    part.executor === undefined ? [] : [[part.executor, rulesOf(host, config, part, byName.get(part.name))] as const],
  );
  const { phase } = host;
  return {
    ...resourcePolicy(config.resources),
    ...(config.gpus && { gpus: config.gpus }),
    ...(Object.keys(config.queues).length > 0 && { queues: config.queues }),
    tasks: Object.fromEntries(
      config.task.map(({ name, uses, exclusive, ignore_pause, cpu_priority, retries }) => [
        name,
        { uses, exclusive, ignore_pause, cpu_priority, retries },
      ]),
    ),
    executors: Object.fromEntries(executors),
    draining: phase.name !== 'running',
    ...(phase.name !== 'running' && phase.patience === 'all' && { starts_own_jobs: true }),
  };
}

/**
 * Returns the plan of an executor that a reload has removed, with only the rules that it needs until it exits. The
 * other rules are dropped, because they may name resources that the reload has removed too.
 */
function withLastRules({ departures }: HostState, part: PartView): PartPlan {
  const { socket, private_socket, max_silence_ms } = part.rules ?? {};
  const draining = departures.get(part.name)?.phase !== 'serving';
  return { ...part, rules: { socket, private_socket, max_silence_ms, draining } };
}

function rulesOf(host: HostState, config: UpConfig, part: PartPlan, present: PartView | undefined): ExecutorPolicy {
  // Drain a resident executor whose resources have changed, so that its old command does not start with the new ones.
  const isOutdated = present?.resident !== undefined && !isDeepStrictEqual(present.resident, part.resident);
  const keepsOps = !part.isOurs && (present === undefined || !isGivenUp(present.state));
  return {
    draining: isOutdated || isDraining(host, part.name),
    ...standbyRules(config, { ...part, resident: present?.resident }),
    ...present?.ids,
    standby_tasks: host.unstarted.has(part.name) ? part.knownTasks : undefined,
    ...part.rules,
    ...(keepsOps && { keeps_ops: true }),
    ...(!part.isOurs && { replaces_spoiled: true }),
  };
}

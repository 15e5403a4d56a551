/** Carries out what the broker has decided about standby and about the holds of resident executors. */
import { MIN_SANDBOX_VARIABLE } from '@reelhost/daemon/contracts/executor-fault';
import { offersOf } from '../plan/executor-plan.js';
import type { HostPlan } from '../plan/host-plan.js';
import type { StandbyWatch } from './standby-watch.js';
import type { Supervisor } from './supervisor.js';

/**
 * Applies the broker's last update: loads and unloads resident executors, records that crashed executors have
 * reconnected, and stops idle ones. Returns the names of the built-in executors that should be running.
 */
export function followStandby(standby: StandbyWatch, plan: HostPlan, supervisor: Supervisor): string[] {
  const offers = offersOf(plan.config);
  const mayLoad = !supervisor.stopUnheld(standby.loads) && !hasUnheldModel(plan, supervisor);
  for (const load of standby.loads) if (load.state !== 'loading' || mayLoad) supervisor.followLoad(load);
  const needed: string[] = [];
  for (const part of supervisor.parts) {
    const { name, executor, isOurs, state } = part;
    if (executor === undefined) continue;
    if (state.phase === 'running' && state.hasCrashed && standby.isConnected(executor, state.pid))
      supervisor.noteConnected(name);
    if (!isOurs) continue;
    const request = standby.requestFor(part, offers);
    if (request === 'run') needed.push(name);
    if (request !== 'stop') continue;
    // Pass the executor's present sandbox strength to its next process as a minimum. If the sandbox breaks during
    // standby, that process then reports a fault, as a running executor would, instead of using a weaker sandbox.
    const strength = standby.sandboxStrengthOf(executor);
    supervisor.standBy(name, strength > 0 ? { [MIN_SANDBOX_VARIABLE]: String(strength) } : {});
  }
  return needed;
}

/** Whether a reload has changed an executor into a resident one, while its old process still runs without a hold. */
function hasUnheldModel({ parts }: HostPlan, supervisor: Supervisor): boolean {
  return parts.some((part) => part.resident && !(supervisor.part(part.name) ?? part).resident);
}

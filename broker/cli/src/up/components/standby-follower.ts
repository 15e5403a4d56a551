/** Carries out what the broker has decided about standby and about the holds of resident executors. */
import { MIN_SANDBOX_VARIABLE } from '@reelhost/daemon/host/executor-fault';
import { pausedExecutorTest } from '../../client/state-dir/named-pauses.js';
import { offersOf } from '../plan/executor-plan.js';
import type { HostPlan } from '../plan/host-plan.js';
import type { StandbyWatch } from './standby-watch.js';
import type { Supervisor } from './supervisor.js';

/**
 * Applies the broker's last update: loads and unloads resident executors, records that crashed executors have
 * reconnected, and stops idle or paused ones. Returns the names of the executors that should be running.
 */
export function followStandby(standby: StandbyWatch, plan: HostPlan, supervisor: Supervisor): string[] {
  const offers = offersOf(plan.config);
  const mayLoad = !supervisor.stopUnheld(standby.loads) && !hasUnheldModel(plan, supervisor);
  for (const load of standby.loads) if (load.state !== 'loading' || mayLoad) supervisor.followLoad(load);
  const isPaused = pausedExecutorTest(plan.config.stateDir);
  const needed: string[] = [];
  for (const part of supervisor.parts) {
    const { name, executor, isOurs, state } = part;
    if (executor === undefined) continue;
    if (state.phase === 'running' && state.hasCrashed && standby.isConnected(executor, state.pid))
      supervisor.noteConnected(name);
    const request = standby.requestFor(part, offers, isPaused(executor));
    if (request !== 'run' && isPaused(executor)) supervisor.notePaused(name);
    if (!isOurs && part.resident !== undefined) continue;
    if (request === 'run') needed.push(name);
    if (request !== 'stop') continue;
    // Pass the executor's present sandbox strength to its next process as a minimum. If the sandbox breaks during
    // standby, that process then reports a fault, as a running executor would, instead of using a weaker sandbox.
    const strength = isOurs ? standby.sandboxStrengthOf(executor) : 0;
    supervisor.standBy(name, strength > 0 ? { [MIN_SANDBOX_VARIABLE]: String(strength) } : {});
  }
  return needed;
}

/** Whether a reload has changed an executor into a resident one, while its old process still runs without a hold. */
function hasUnheldModel({ parts }: HostPlan, supervisor: Supervisor): boolean {
  return parts.some((part) => part.resident && !(supervisor.part(part.name) ?? part).resident);
}

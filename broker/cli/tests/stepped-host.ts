/**
 * Drives the supervisor's state machine, `stepHost`, one input at a time. No broker or process runs, so the test must
 * supply their replies and exits.
 */
import {
  beginHost,
  type HostEffect,
  type HostInput,
  type HostState,
  type Patience,
  type PresentPart,
  type RunningJob,
  type Snapshot,
} from '../src/core/supervisor/host-state.js';
import { stepHost } from '../src/core/supervisor/host-step.js';

/** Returns a running component, which is an executor unless its name is `broker`, `bridge` or `watch`. */
export function part(name: string, more: Partial<PresentPart> = {}): PresentPart {
  const kind = name === 'broker' || name === 'bridge' || name === 'watch' ? name : 'executor';
  return { name, kind, state: { phase: 'running' }, ...more };
}

export function job(jobId: string, more: Partial<RunningJob> = {}): RunningJob {
  return { jobId, task: 't', label: jobId, repeatable: false, ...more };
}

/** Drives the state machine. Each method returns its last step's effects on components, such as `stop a`. */
export class SteppedHost {
  state: HostState;
  /** All effects of the last step. */
  effects: readonly HostEffect[] = [];
  readonly parts: readonly PresentPart[];

  /** Adds a broker to `parts` if `ownsBroker` is true. */
  constructor(parts: readonly (string | PresentPart)[], ownsBroker = true) {
    this.parts = [...(ownsBroker ? ['broker'] : []), ...parts].map((each) =>
      typeof each === 'string' ? part(each) : each,
    );
    const unstarted = this.parts.filter(({ state }) => state.phase === 'standby').map(({ name }) => name);
    this.state = beginHost(this.parts, ownsBroker, unstarted);
  }

  step(input: HostInput): string[] {
    const { state, effects } = stepHost(this.state, input, this.parts);
    this.state = state;
    this.effects = effects;
    return effects.flatMap((effect) =>
      'name' in effect && effect.type !== 'logWait' ? `${effect.type} ${effect.name}` : [],
    );
  }

  restart(name: string, patience: Patience = 'all'): string[] {
    return this.step({ type: 'restartRequested', name, patience });
  }

  /** Requests a stop, and then simulates the broker's confirmation of the stop's policy. */
  stop(patience: Patience = 'all'): string[] {
    this.step({ type: 'stopRequested', patience });
    return this.confirm();
  }

  reload({ started = [], restarted = [], stopped = [] }: Record<string, string[]>): string[] {
    const kept = this.parts.filter(({ name }) => !stopped.includes(name));
    this.step({ type: 'planProposed', plan: [...kept, ...started.map((name) => part(name))] });
    return this.step({ type: 'planAccepted', changes: { started, restarted, stopped } });
  }

  confirm(revision = this.state.asked): string[] {
    return this.step({ type: 'policyTried', revision });
  }

  /** Answers the latest request for a snapshot with the running jobs of each component. */
  snapshot(jobs: Record<string, RunningJob[]> = {}, more: Partial<Snapshot> = {}): string[] {
    const snapshot = {
      revision: this.state.asked,
      isInForce: true,
      jobs: new Map(Object.entries(jobs)),
      roots: [],
      ...more,
    };
    return this.step({ type: 'snapshotTaken', snapshot });
  }

  exit(...names: string[]): string[] {
    return this.step({ type: 'partsStopped', names: new Set(names) });
  }
}

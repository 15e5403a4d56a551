/** Defines the state, inputs and effects of the state machine for a host's reloads and its stop. See host-step.ts. */
import type { PartState } from './supervision.js';

/** The kinds of components. A command task counts as an executor. */
export type PartKind = 'broker' | 'executor' | 'bridge' | 'watch';

/**
 * The stop policy: which running jobs a stop or a restart waits for. `unrepeatable` means the jobs that would fail for
 * good if they were interrupted.
 */
export type Patience = 'all' | 'unrepeatable' | 'none';

/** The names of the components that a new plan starts, restarts or stops. */
export type PartChanges = Readonly<Record<'started' | 'restarted' | 'stopped', readonly string[]>>;

/** What the state machine needs to know about a component's plan. */
export interface PlannedPart {
  readonly name: string;
  readonly kind: PartKind;
  readonly isShared?: boolean;
  /** Set for a resident executor. */
  readonly resident?: unknown;
}

/** A component that the supervisor manages, with the plan under which it was started. */
export interface PresentPart extends PlannedPart {
  readonly state: Pick<PartState, 'phase'>;
}

/**
 * The serial number of a query, in which the driver sends the broker its policy and may then read its running jobs. A
 * phase keeps the number of its first query in `since`, and ignores the replies to earlier queries.
 */
export type Revision = number;

/** The phases of a host, in their order. */
export type HostPhase =
  | { readonly name: 'running' }
  | {
      readonly name: 'stoppingProducers' | 'finishing' | 'closing' | 'stopped';
      readonly patience: Patience;
      readonly since: Revision;
    };

/** The phases of a component that is being stopped or restarted, in their order. */
export type Departure =
  | { readonly phase: 'serving'; readonly bridges: readonly string[] }
  | { readonly phase: 'draining'; readonly patience: Patience; readonly since: Revision }
  | { readonly phase: 'withdrawing'; readonly since: Revision }
  | { readonly phase: 'stopping' }
  | { readonly phase: 'releasing'; readonly since: Revision }
  | { readonly phase: 'awaitingSuccessor' };

/** The supervisor's state of the whole host. Each component also has a state of its own; see supervision.ts. */
export interface HostState {
  /** Whether the broker is one of the components. An external broker gets no policy, and its jobs are not awaited. */
  readonly ownsBroker: boolean;
  phase: HostPhase;
  plan: ReadonlyMap<string, PlannedPart>;
  /** `plan` is only proposed, and the broker may still refuse it. */
  isPlanOnTrial: boolean;
  /** The components that are being stopped or restarted, by name. */
  readonly departures: Map<string, Departure>;
  /** The jobs that each component finishes before it stops or restarts, as `status` shows them. */
  readonly waitsFor: Map<string, readonly string[]>;
  /** The components that have been on standby since the host started. */
  readonly unstarted: Set<string>;
  /** The jobs that the stop no longer waits for, because they wait for another job that cannot start in time. */
  readonly abandoned: Set<string>;
  /** A job with steps has run during the host's stop. Its next step may need any executor. */
  hasSeenSteps: boolean;
  /** The host's stop has waited for a job with `RunningJob.stalled`, which a restarted executor may unblock. */
  hasSeenStall: boolean;
  /** The revision of the latest query to the broker. */
  asked: Revision;
  /** The revision of the latest query that has tried to put the policy in force, whether or not it succeeded. */
  tried: Revision;
}

/** A job that occupies an executor. */
export interface RunningJob {
  readonly jobId: string;
  readonly task: string;
  /** The job's name in `status` and the log. */
  readonly label: string;
  /** The job would run again after a graceful interruption. */
  readonly repeatable: boolean;
  /** The ids of the running jobs that wait for this job. Absent if there are none, or if this job is a step. */
  readonly awaitedBy?: readonly string[];
  /** The job waits for another job, not one of its steps, that has no executor or whose start time has not come. */
  readonly stalled?: true;
}

/** The broker's reply to one query. */
export interface Snapshot {
  readonly revision: Revision;
  /** Whether the query's policy was in force at the broker before the jobs were read. */
  readonly isInForce: boolean;
  /** The running jobs of each component. Undefined if the broker could not list them. */
  readonly jobs: ReadonlyMap<string, readonly RunningJob[]> | undefined;
  /** The running jobs that are not steps of another job. */
  readonly roots: readonly { readonly jobId: string; readonly hasSteps: boolean }[];
}

/** What can happen to a host. */
export type HostInput =
  /**
   * The broker's policy is derived from this plan from now on. The components do not change yet, because the broker may
   * refuse that policy.
   */
  | { readonly type: 'planProposed'; readonly plan: readonly PlannedPart[] }
  | { readonly type: 'planAccepted'; readonly changes: PartChanges }
  /** The proposed plan was refused. `plan` is the earlier plan, which applies again. */
  | { readonly type: 'planRefused'; readonly plan: readonly PlannedPart[] }
  /** A second request for a restart or a stop changes the stop policy of the first. */
  | { readonly type: 'restartRequested'; readonly name: string; readonly patience: Patience }
  | { readonly type: 'stopRequested'; readonly patience: Patience }
  /** These components should leave standby. */
  | { readonly type: 'partsNeeded'; readonly names: readonly string[] }
  /** Follows the effect `stop`: the components' processes have exited, and so have a resident executor's programs. */
  | { readonly type: 'partsStopped'; readonly names: ReadonlySet<string> }
  /** `policyTried` and `snapshotTaken` report the results of the effect `askBroker`. */
  | { readonly type: 'policyTried'; readonly revision: Revision }
  | { readonly type: 'snapshotTaken'; readonly snapshot: Snapshot }
  /** May follow the effect `checkSteps`: the stop no longer waits for this job. */
  | { readonly type: 'waitAbandoned'; readonly jobId: string };

/**
 * What the driver has to do, in the order returned. Apart from these effects, the driver derives the broker's policy
 * from the current state, and keeps it in force.
 */
export type HostEffect =
  | { readonly type: 'start' | 'wake' | 'stop' | 'forget'; readonly name: string }
  /**
   * After `afterMs`, put the policy in force, and then take a snapshot if the state needs one. This effect replaces an
   * earlier `askBroker` that is not due yet.
   */
  | { readonly type: 'askBroker'; readonly afterMs: number }
  /** Check whether these jobs have waited too long for a step or another job that cannot start, and end such waits. */
  | { readonly type: 'checkSteps'; readonly jobs: readonly RunningJob[] }
  | { readonly type: 'logWait'; readonly name: string; readonly jobs: readonly string[] }
  | { readonly type: 'publishStatus' };

/** Returns the state of a host that has just started. `unstarted` names the components that begin on standby. */
export function beginHost(plan: readonly PlannedPart[], ownsBroker: boolean, unstarted: readonly string[]): HostState {
  return {
    ownsBroker,
    phase: { name: 'running' },
    plan: byName(plan),
    isPlanOnTrial: false,
    departures: new Map(),
    waitsFor: new Map(),
    unstarted: new Set(unstarted),
    abandoned: new Set(),
    hasSeenSteps: false,
    hasSeenStall: false,
    asked: 0,
    tried: 0,
  };
}

/** Indexes components by name, so that the state machine need not search a list for each departing component. */
export function byName<Part extends PlannedPart>(parts: readonly Part[]): ReadonlyMap<string, Part> {
  return new Map(parts.map((part) => [part.name, part]));
}

/** Whether the stop has reached the point at which no executor starts or gets a new job. */
export function isClosing({ phase }: HostState): boolean {
  return phase.name !== 'running' && (phase.patience === 'none' || ['closing', 'stopped'].includes(phase.name));
}

/** Whether the broker should give this executor no new jobs. */
export function isDraining(host: HostState, name: string): boolean {
  const departure = host.departures.get(name);
  return isClosing(host) || (departure !== undefined && departure.phase !== 'serving');
}

/** Whether the host's stop or a departing component waits for jobs, so that the broker has to be polled. */
export function wantsSnapshot({ phase, departures }: HostState): boolean {
  const drains = (departure: Departure): boolean => departure.phase === 'draining' && departure.patience !== 'none';
  return phase.name === 'finishing' || [...departures.values()].some(drains);
}

/** Copies the state, so that a step can change the copy without affecting the original. */
export function copyOf(host: HostState): HostState {
  return {
    ...host,
    departures: new Map(host.departures),
    waitsFor: new Map(host.waitsFor),
    unstarted: new Set(host.unstarted),
    abandoned: new Set(host.abandoned),
  };
}

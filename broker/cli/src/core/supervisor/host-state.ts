/** The state of a host's reloads and its stop, what can happen to it, and what follows. host-step.ts has the rules. */
import type { PartState } from './supervision.js';

/** The kinds of parts. A command task is an executor. */
export type PartKind = 'broker' | 'executor' | 'bridge' | 'watch';

/** The running jobs that a stop or a restart waits for. `unrepeatable`: those that would fail for good if interrupted. */
export type Patience = 'all' | 'unrepeatable' | 'none';

/** The names of the parts that a new plan touches. */
export type PartChanges = Readonly<Record<'started' | 'restarted' | 'stopped', readonly string[]>>;

/** What the rules need to know of a part's plan. */
export interface PlannedPart {
  readonly name: string;
  readonly kind: PartKind;
  readonly isShared?: boolean;
  /** Set for a resident executor. */
  readonly resident?: unknown;
}

/** A part that the supervisor has taken up, with the plan of that time. */
export interface PresentPart extends PlannedPart {
  readonly state: Pick<PartState, 'phase'>;
}

/** Counts the questions to the broker. A phase takes no answer to a question from before its own, its `since`. */
export type Revision = number;

/** The phases of a host, in their order. */
export type HostPhase =
  | { readonly name: 'running' }
  | {
      readonly name: 'stoppingProducers' | 'finishing' | 'closing' | 'stopped';
      readonly patience: Patience;
      readonly since: Revision;
    };

/** The phases of a part that leaves, in their order. */
export type Departure =
  | { readonly phase: 'serving'; readonly bridges: readonly string[] }
  | { readonly phase: 'draining'; readonly patience: Patience; readonly since: Revision }
  | { readonly phase: 'withdrawing'; readonly since: Revision }
  | { readonly phase: 'stopping' }
  | { readonly phase: 'releasing'; readonly since: Revision }
  | { readonly phase: 'awaitingSuccessor' };

/** All that a supervisor remembers about its host. Each part also has a state of its own, see supervision.ts. */
export interface HostState {
  /** Whether the broker is one of the parts. Any other broker is neither told nor asked. */
  readonly ownsBroker: boolean;
  phase: HostPhase;
  plan: ReadonlyMap<string, PlannedPart>;
  /** The broker may still refuse the plan. */
  isPlanOnTrial: boolean;
  /** By part. */
  readonly departures: Map<string, Departure>;
  /** By part, for `status`: what it finishes before it stops or restarts. */
  readonly waitsFor: Map<string, readonly string[]>;
  /** The parts that have been on standby since the host started. */
  readonly unstarted: Set<string>;
  /** The jobs that the stop no longer waits for, because no executor has come for the job that they wait for. */
  readonly abandoned: Set<string>;
  /** The stop has seen a job with steps. */
  hasSeenSteps: boolean;
  /** The stop has seen a job that needs an executor which is gone. */
  hasSeenStall: boolean;
  /** The latest question. */
  asked: Revision;
  /** The latest question whose policy the broker has confirmed, or has failed to confirm. */
  tried: Revision;
}

/** A job that occupies an executor. */
export interface RunningJob {
  readonly jobId: string;
  readonly task: string;
  /** What `status` and the log call it. */
  readonly label: string;
  /** It would run again after a graceful interruption. */
  readonly repeatable: boolean;
  /** Set if a running job waits for it, unless it is a step. */
  readonly awaitedBy?: readonly string[];
  /** It waits for an independent job that has no executor, or whose start time has not come. */
  readonly stalled?: true;
}

/** The broker's answer to one question. */
export interface Snapshot {
  readonly revision: Revision;
  /** Whether the policy of that revision was in force before the jobs were read. */
  readonly isInForce: boolean;
  /** By part. Undefined if the broker cannot tell. */
  readonly jobs: ReadonlyMap<string, readonly RunningJob[]> | undefined;
  /** The running jobs that are no steps themselves. */
  readonly roots: readonly { readonly jobId: string; readonly hasSteps: boolean }[];
}

/** What can happen to a host. */
export type HostInput =
  /** The policy now follows this plan. The parts do not yet, because the broker may refuse it. */
  | { readonly type: 'planProposed'; readonly plan: readonly PlannedPart[] }
  | { readonly type: 'planAccepted'; readonly changes: PartChanges }
  /** `plan` is the earlier one. */
  | { readonly type: 'planRefused'; readonly plan: readonly PlannedPart[] }
  /** A second request changes the patience. So does a second stop. */
  | { readonly type: 'restartRequested'; readonly name: string; readonly patience: Patience }
  | { readonly type: 'stopRequested'; readonly patience: Patience }
  /** These parts should not be on standby. */
  | { readonly type: 'partsNeeded'; readonly names: readonly string[] }
  /** Answers `stop`: their processes are gone, and so are a resident executor's programs. */
  | { readonly type: 'partsStopped'; readonly names: ReadonlySet<string> }
  /** These two answer `askBroker`. */
  | { readonly type: 'policyTried'; readonly revision: Revision }
  | { readonly type: 'snapshotTaken'; readonly snapshot: Snapshot }
  /** May answer `checkSteps`. */
  | { readonly type: 'waitAbandoned'; readonly jobId: string };

/** What the driver has to do, in this order. It also keeps the policy that follows from the state in force. */
export type HostEffect =
  | { readonly type: 'start' | 'wake' | 'stop' | 'forget'; readonly name: string }
  /** Put the policy in force, and then take a snapshot if the state wants one. It replaces a question that is not due yet. */
  | { readonly type: 'askBroker'; readonly afterMs: number }
  /** Give up on the work that these jobs wait for, if it has had no executor for too long. */
  | { readonly type: 'checkSteps'; readonly jobs: readonly RunningJob[] }
  | { readonly type: 'logWait'; readonly name: string; readonly jobs: readonly string[] }
  | { readonly type: 'publishStatus' };

/** A host that runs. `unstarted`: the parts that begin on standby. */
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

/** A step looks at every part that leaves, so it must not search a list for each. */
export function byName<Part extends PlannedPart>(parts: readonly Part[]): ReadonlyMap<string, Part> {
  return new Map(parts.map((part) => [part.name, part]));
}

/** Whether no executor gets a job any more, and none starts. */
export function isClosing({ phase }: HostState): boolean {
  return phase.name !== 'running' && (phase.patience === 'none' || ['closing', 'stopped'].includes(phase.name));
}

/** Whether the broker should give this executor no new jobs. */
export function isDraining(host: HostState, name: string): boolean {
  const departure = host.departures.get(name);
  return isClosing(host) || (departure !== undefined && departure.phase !== 'serving');
}

/** Whether a phase waits for jobs, so that the broker has to be polled. */
export function wantsSnapshot({ phase, departures }: HostState): boolean {
  const drains = (departure: Departure): boolean => departure.phase === 'draining' && departure.patience !== 'none';
  return phase.name === 'finishing' || [...departures.values()].some(drains);
}

/** A state that a step may change without touching the earlier one. */
export function copyOf(host: HostState): HostState {
  return {
    ...host,
    departures: new Map(host.departures),
    waitsFor: new Map(host.waitsFor),
    unstarted: new Set(host.unstarted),
    abandoned: new Set(host.abandoned),
  };
}

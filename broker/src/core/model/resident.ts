/** An executor whose process holds resources for its whole life. See sharing/residents.ts. */
import type { ResourceCounts, TaskDeclaration } from '@reelhost/protocol';
import type { ResourceUnits } from '@reelhost/protocol/internal';
import type { Needs } from './needs.js';
import type { Peer } from './peer.js';
import type { Timer } from './timers.js';

/** The hold of one process, from before its start until it and its programs have exited. */
export interface Load {
  /** The `start_id` that the policy had when the broker granted it. */
  readonly startId: string;
  /** `overdue`: it has not registered in time, and must be killed. */
  readonly state: 'loading' | 'loaded' | 'unloading' | 'overdue';
  /** When `state` began, on the host's clock. */
  readonly since: number;
  /** UTC ms. */
  readonly grantedAt: number;
  /** How long it took to register. Zero until then. */
  readonly startMs: number;
  readonly uses: ResourceCounts;
  readonly units: ResourceUnits | undefined;
}

/** What its last process has registered. Attributes are JSON text. */
export interface Registration
  extends Pick<Peer, 'runtimeId' | 'software' | 'offeredSlots' | 'extension' | 'isForeign'> {
  readonly tasks: Readonly<Record<string, Omit<TaskDeclaration, 'attributes'> & { readonly attributes: string }>>;
  /** Those of `tasks` that only an earlier process has registered so far. */
  readonly lateTasks?: readonly string[];
  /** A process has run long enough to register all its tasks. */
  readonly isComplete?: boolean | undefined;
}

/** What the journal keeps of a resident executor. */
export interface ResidentRecord {
  /** The `resident_id` for which `registration`, `hasFailed` and `failures` hold. */
  readonly id: string | undefined;
  readonly registration: Registration | null;
  /** The tasks of the registration that was forgotten last. Its next process probably has them too. */
  readonly formerTasks?: readonly string[];
  /** Its last process has ended before it registered. */
  readonly hasFailed: boolean;
  /** How many starts in a row have ended so, and when the last one did, on the host's clock. */
  readonly failures?: { readonly count: number; readonly at: number } | undefined;
  /** The limit that its last start has exceeded, if that start was overdue. */
  readonly overdueMs?: number | undefined;
  readonly load: Load | null;
}

export class Resident {
  /** Serves its tasks while no process does. */
  placeholder: Peer | null = null;
  /** While it is loaded but not connected: since when, in monotonic ms. */
  awaySince: number | null = null;
  /** Since when it could have loaded to show further tasks, in monotonic ms, and how often it has. See late-tasks.ts. */
  needsDiscoverySince: number | null = null;
  searches = 0;
  timer: Timer | null = null;

  constructor(
    readonly name: string,
    public record: ResidentRecord = { id: undefined, registration: null, hasFailed: false, load: null },
  ) {}

  get load(): Load | null {
    return this.record.load;
  }

  /** It has a hold, and has not been told to give it up. */
  get isActive(): boolean {
    return this.load?.state === 'loading' || this.load?.state === 'loaded';
  }
}

/** What the process of a resident executor takes. */
export function processNeeds(executor: string, uses: ResourceCounts): Needs {
  return { uses, exclusive: false, shared: { executor, uses } };
}

/** An executor whose process holds resources for its whole life. See sharing/residents.ts. */
import type { ResourceCounts, TaskDeclaration } from '@reelhost/protocol';
import type { ResourceUnits } from '@reelhost/protocol/internal';
import type { Needs } from './needs.js';
import type { Peer } from './peer.js';
import type { Timer } from './timers.js';

/** The hold of a resident executor's process, from before its start until it and its programs have exited. */
export interface Load {
  /** The supervisor's id for this start of the process: the policy's `start_id` when the broker granted the hold. */
  readonly startId: string;
  /** `overdue` means that the process has not registered in time, and must be killed. */
  readonly state: 'loading' | 'loaded' | 'unloading' | 'overdue';
  /** When `state` began, on the host's clock. */
  readonly since: number;
  /** UTC ms. */
  readonly grantedAt: number;
  /** How long the process took to register its first task. Zero until then. */
  readonly startMs: number;
  readonly uses: ResourceCounts;
  readonly units: ResourceUnits | undefined;
}

/** The tasks and settings that the executor's last process has registered. Attributes are JSON text. */
export interface Registration
  extends Pick<Peer, 'runtimeId' | 'software' | 'offeredSlots' | 'extension' | 'isForeign'> {
  readonly tasks: Readonly<Record<string, Omit<TaskDeclaration, 'attributes'> & { readonly attributes: string }>>;
  /** The names in `tasks` that an earlier process has registered, but the latest one has not yet. */
  readonly lateTasks?: readonly string[];
  /** Whether a process of the executor has run long enough to register all its tasks. */
  readonly isComplete?: boolean | undefined;
}

/** The state of a resident executor that the journal stores. */
export interface ResidentRecord {
  /** The executor's `resident_id` in the policy. A new id resets `registration`, `hasFailed` and `failures`. */
  readonly id: string | undefined;
  readonly registration: Registration | null;
  /** The tasks of the last discarded registration. The executor's next process probably has them too. */
  readonly formerTasks?: readonly string[];
  /** Whether a process of the executor has exited before it registered. */
  readonly hasFailed: boolean;
  /** How many starts in a row have exited before they registered, and when the last one did, on the host's clock. */
  readonly failures?: { readonly count: number; readonly at: number } | undefined;
  /** The timeout that the executor's last start has exceeded, if that start was overdue. */
  readonly overdueMs?: number | undefined;
  readonly load: Load | null;
}

export class Resident {
  /** A stand-in peer that keeps the executor's tasks registered while no process serves them. */
  placeholder: Peer | null = null;
  /** Monotonic ms since which the executor has been loaded but disconnected, or null. */
  awaySince: number | null = null;
  /**
   * Monotonic ms since which the executor has been eligible for a restart to see whether it has further tasks. Null if
   * it is not eligible. See dispatch/late-tasks.ts.
   */
  needsDiscoverySince: number | null = null;
  /** How often the executor has been loaded to discover further tasks. */
  searches = 0;
  timer: Timer | null = null;

  constructor(
    readonly name: string,
    public record: ResidentRecord = { id: undefined, registration: null, hasFailed: false, load: null },
  ) {}

  get load(): Load | null {
    return this.record.load;
  }

  /** Whether the executor holds its resources, and has not been told to exit. */
  get isActive(): boolean {
    return this.load?.state === 'loading' || this.load?.state === 'loaded';
  }
}

/** The needs of a resident executor's process itself, without a job. */
export function processNeeds(executor: string, uses: ResourceCounts): Needs {
  return { uses, exclusive: false, shared: { executor, uses } };
}

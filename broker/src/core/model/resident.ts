/** An executor whose process holds resources for its whole life. See sharing/residents.ts. */
import type { ResourceCounts, TaskDeclaration } from '@reelhost/protocol';
import type { ResourceUnits } from '@reelhost/protocol/internal';
import type { Needs } from './needs.js';
import type { Peer } from './peer.js';
import type { Timer } from './timers.js';

/** The hold of a resident executor's process, from before its start until it and its programs have exited. */
export interface Load {
  /** The supervisor's id for this start. It is copied from the policy's `start_id` when the hold is granted. */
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
  /** The tasks that an earlier process of the executor had registered, but its latest process has not yet. */
  readonly lateTasks?: readonly string[];
  /** Whether a process of the executor has run long enough to register all its tasks. */
  readonly isComplete?: boolean | undefined;
}

/** The state of a resident executor that the journal stores. */
export interface ResidentRecord {
  /** The executor's `resident_id` in the policy. A new id resets `registration`, `hasFailed` and `failures`. */
  readonly id: string | undefined;
  readonly registration: Registration | null;
  /** The tasks that the executor had when `registration` was last cleared. Its next process probably has them too. */
  readonly formerTasks?: readonly string[];
  /** Whether a process of the executor has exited before it registered. */
  readonly hasFailed: boolean;
  /** How many starts in a row have exited before they registered, and when the last one did, on the host's clock. */
  readonly failures?: { readonly count: number; readonly at: number } | undefined;
  /** If the executor's last start timed out, the time limit that it exceeded. The next start may get twice as long. */
  readonly overdueMs?: number | undefined;
  readonly load: Load | null;
}

export class Resident {
  /** A stand-in peer that keeps the executor's tasks registered while no process serves them. */
  placeholder: Peer | null = null;
  /** When `unloadUnused` first found the executor loaded, idle and disconnected (monotonic ms), or null. */
  awaySince: number | null = null;
  /**
   * The broker may restart the executor to find out whether it registers more tasks. This is the time, in monotonic ms,
   * since which such a restart has been both wanted and possible, or null. See dispatch/late-tasks.ts.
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

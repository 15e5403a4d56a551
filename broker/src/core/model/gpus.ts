/** Defines what the broker knows about the host's NVIDIA cards. Nothing of it is stored. See docs/reference/gpus.md. */
import { gibOf, type ListedCard, type ListedProgram, type Listing } from '@reelhost/daemon/gpus/listing';
import type { Timer } from './timers.js';

export interface SeenProgram extends ListedProgram {
  /** Its pid and those of its ancestors. Empty if the broker cannot see the process. */
  readonly lineage: readonly number[];
  /** The `REELHOST_JOB_ID` of the nearest process in `lineage` that has one. */
  readonly jobId: string | null;
}

/** The result of one query. `hidesPrograms` says that the system may leave any program out of its list. */
export type GpuReading = Listing<SeenProgram> & { readonly hidesPrograms?: boolean };

/** The memory of a card that belongs to other programs than the host's jobs and executors. */
export interface ForeignMemory {
  readonly mib: number;
  /** The part that cannot belong to an unidentified holder, and so stays when all the host's work has ended. */
  readonly lastingMib: number;
  /** Further memory that may be foreign, but counts as the unidentified holders'. */
  readonly assumedMib: number;
  /** The listed programs of the lasting part, largest first. */
  readonly programs: readonly ListedProgram[];
  /** The rest of the lasting part, such as a desktop's memory. */
  readonly unlistedMib: number;
}

export interface Card extends Omit<ListedCard, 'programs'> {
  readonly foreign: ForeignMemory;
  /** The keys of the holders that have no process of a known size on this card. */
  readonly unidentified: ReadonlySet<string>;
  /** The pids of the executors that have such a process. */
  readonly executors: ReadonlySet<number>;
  /** Whether a program is missing from the list, or is listed without a size or with a pid that the broker cannot see. */
  readonly isOpaque: boolean;
}

/** A card has one share for each GiB, or a single one if it reports no size. */
export function sharesOfCard({ totalMib }: Pick<Card, 'totalMib'>): number {
  return Math.max(1, gibOf(totalMib ?? 0));
}

export class Gpus {
  /** The cards by index, as of the last answer. Null before the first. */
  cards: ReadonlyMap<string, Card> | null = null;
  /** Why the last answer had no cards. */
  whyNone = '';
  /** Why the last query has failed, or null. */
  fault: string | null = null;
  /** When the last query ended, in monotonic ms. */
  readAt: number | null = null;
  isReading = false;
  /** Whether work may start on the last answer's figures. That ends with a break in the queries. */
  isCurrent = false;
  /** Whether the last round met a job that only another answer can admit. Such a job has no claim. */
  hasShutOutJob = false;
  /** The timer of the next query. */
  timer: Timer | null = null;
  /** The cards of each holder in the last round, by its key. */
  held: ReadonlyMap<string, { readonly cards: readonly string[]; readonly isClient: boolean }> = new Map();
  /** When a holder last left each card, in monotonic ms. */
  readonly leftAt = new Map<string, number>();
  /** The largest sample of each running execution, by its id. */
  readonly peakMib = new Map<string, number>();
  /** The ids of the jobs that were accepted before the first answer, and may ask for more than the host has. */
  readonly unchecked = new Set<string>();
}

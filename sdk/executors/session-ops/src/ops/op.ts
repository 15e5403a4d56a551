/**
 * What every op of a session gets: its session, the services of the executor, and how to refuse.
 */
import { TaskError } from '@reelhost/sdk';
import type { z } from 'zod';
import type { SourceCache } from '../cache/source-cache.js';
import type { Guardian } from '../process/guardian.js';
import type { Priority } from '../process/kernel-limits.js';
import type { ResourceWatch } from '../process/resource-watch.js';
import type { WorkHold } from '../process/work-hold.js';
import type { SessionFiles } from '../session/session-files.js';
import type { Transport } from '../transfer/transport.js';

/** Shared by all ops of one executor process. An executor adds its own services to these. */
export interface Services {
  transport: Transport;
  guardian: Guardian;
  /** A marker for the next child, see process/marker.ts. */
  nextMarker(): string;
  /** Largest single object or file, bytes. */
  maxOutputBytes: number;
  /** Largest sum of all files of a session, bytes. */
  sessionQuotaBytes: number;
  /** Most files and folders of a session. */
  sessionMaxFiles: number;
  /** Bounds the memory and the processes of all programs. */
  resources: ResourceWatch;
  /** The name of the executor, for advice about its configuration. */
  executorName?: string;
  /** How much the programs give way to those of the owner. */
  priority: Priority | 'normal';
  /** Lets programs stand still while this host may not work. */
  hold: WorkHold;
  /** Free space that its ops need besides the host's reserve, bytes. The source cache leaves it free. */
  diskReserveBytes?: number;
  /** The host's source cache, as the broker's terms place it. */
  sourceCache?(terms: {
    readonly sessionsDir: string | undefined;
    readonly hostReserveBytes: number;
  }): SourceCache | undefined;
  /**
   * Whether its programs run in a sandbox that protects the content and mode of a pinned source. Its own ops must then
   * show the pins, and unpin what they write. Otherwise they only ever see copies.
   */
  canPin?(): boolean;
  /** Opens the files of a session that do not lie in its folder on the host. It is called for every op, by name. */
  openFiles?(
    session: { id: string; dir: string; spec?: unknown },
    op: string,
    signal: AbortSignal,
  ): Promise<SessionFiles>;
}

/** One op: its session, its limits, and where progress goes. */
export interface OpRun<S extends Services = Services> {
  /** The files as the ops of every session use them. */
  files: SessionFiles;
  /** The folder of the files, for programs that work in it. */
  sessionDir: string;
  /** The job's own caps from `limits`, bytes. */
  maxOutputBytes: number;
  /** Free space on the disk that belongs to the host, bytes. */
  hostReserveBytes: number;
  cache?: SourceCache | undefined;
  signal: AbortSignal;
  /** The time limit that a gateway counts, however long the work is held; infinite when it waits too. */
  timeLimitMs: number;
  /** The gateway's id of the job that this op belongs to. */
  jobId?: string | undefined;
  progress(report: { stage: string; percent?: number; detail?: string; held?: boolean }): void;
  /** Adds a line to the job's log on this host. */
  warn?(text: string): void;
  /**
   * Set if the files are a user's, on mounts that may hang. Resolves once all disks of the job answer.
   * @throws the reason of `signal`
   */
  waitForDisks?(): Promise<void>;
  /** While this gives false, the executor does not touch the folder of a running program. */
  mayExceedBounds?: () => Promise<boolean>;
  services: S;
}

/** An op takes its args and returns its result object. @throws TaskError with an op error code. */
export type Op<S extends Services = Services> = (args: unknown, run: OpRun<S>) => Promise<Record<string, unknown>>;

/** Ops by name. Undefined takes away one that every session has. */
export type OpTable<S extends Services = Services> = Readonly<Record<string, Op<S> | undefined>>;

/** Largest inline answer of `read` and `ffprobe`, bytes (the remote payload limit). */
export const MAX_INLINE_BYTES = 4_194_304;
/** What the envelope around an inline answer may need: ids, the job token, the end of the log. */
export const ENVELOPE_BYTES = 24 * 1024;

/** @throws TaskError `invalid_args` naming the first field that is wrong. */
export function parseArgs<T extends z.ZodType>(schema: T, args: unknown): z.infer<T> {
  const parsed = schema.safeParse(args ?? {});
  if (parsed.success) return parsed.data;
  const issue = parsed.error.issues[0];
  const field = issue?.path.join('.') ?? '';
  throw new TaskError('invalid_args', `${field === '' ? 'args' : `args.${field}`}: ${issue?.message ?? 'invalid'}`);
}

/** The reason an aborted signal carries, as the error of the op. */
export function abortReason(signal: AbortSignal): TaskError {
  return signal.reason instanceof TaskError ? signal.reason : new TaskError('cancelled', 'the op was cancelled');
}

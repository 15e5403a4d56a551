/**
 * Defines what every op of a session receives: its session and the executor's services. It also builds common errors.
 */
import type { Grant } from '@reelhost/daemon/gpus/cuda-variables';
import { TaskError } from '@reelhost/sdk';
import type { z } from 'zod';
import type { SourceCache } from '../cache/source-cache.js';
import type { Guardian } from '../process/guardian.js';
import type { Priority } from '../process/kernel-limits.js';
import type { PeakMemory } from '../process/memory-sampler.js';
import type { ResourceWatch } from '../process/resource-watch.js';
import type { WorkHold } from '../process/work-hold.js';
import type { SessionFiles } from '../session/session-files.js';
import type { Transport } from '../transfer/transport.js';

/** Shared by all ops of one executor process. An executor adds its own services to these. */
export interface Services {
  transport: Transport;
  guardian: Guardian;
  /** Returns a marker for the next child process; see process/marker.ts. */
  nextMarker(): string;
  /** The maximum size of a single object or file, in bytes. */
  maxOutputBytes: number;
  /** The maximum total size of a session's files, in bytes. */
  sessionQuotaBytes: number;
  /** The maximum number of files and folders in a session. */
  sessionMaxFiles: number;
  /** Bounds the memory and the processes of all programs. */
  resources: ResourceWatch;
  /** The name of the executor, for advice about its configuration. */
  executorName?: string;
  /** The CPU priority of the programs that ops run. */
  priority: Priority | 'normal';
  /** Suspends programs while the owner's pause or a `[guest]` rule requires it. */
  hold: WorkHold;
  /**
   * The disk space that the executor's ops need in addition to the space reserved for the host. The source cache leaves
   * it free.
   */
  diskReserveBytes?: number;
  /**
   * Returns the host's source cache, whose folder and reserved disk space follow from the settings that the broker has
   * sent (`terms`).
   */
  sourceCache?(terms: {
    readonly sessionsDir: string | undefined;
    readonly hostReserveBytes: number;
  }): SourceCache | undefined;
  /**
   * Whether sources may be pinned, which is safe if the executor runs no programs, or if its sandbox protects a pin's
   * content and mode. If so, the ops that the executor adds must make the pins visible in that sandbox, and unpin any
   * file that they write. Otherwise all pins are replaced by copies before those ops run.
   */
  canPin?(): boolean;
  /**
   * Opens a session's files, for an executor that keeps them somewhere other than the session's folder on the host. It
   * is called for every op, with the op's name.
   */
  openFiles?(
    session: { id: string; dir: string; spec?: unknown },
    op: string,
    signal: AbortSignal,
  ): Promise<SessionFiles>;
}

/** The context of a running op: its session, its limits, and a function that reports its progress. */
export interface OpRun<S extends Services = Services> {
  /** The session's files, as the common ops use them. */
  files: SessionFiles;
  /** The session's folder, for programs that work in it. */
  sessionDir: string;
  /** True if the files of a program that is stopped or exceeds a limit must stay, because it cannot make them again. */
  keepsFiles?: boolean;
  /** The job's own size limit for a file, from its `limits`, in bytes. */
  maxOutputBytes: number;
  /** The bytes of free disk space that are reserved for the host. */
  hostReserveBytes: number;
  cache?: SourceCache | undefined;
  signal: AbortSignal;
  /**
   * The time limit of a gateway's op, which keeps running while the work is suspended. The value is infinite for a job
   * whose limit pauses during a suspension, such as a local ffmpeg run.
   */
  timeLimitMs: number;
  /** The gateway's id of the job that this op belongs to. */
  jobId?: string | undefined;
  progress(report: { stage: string; percent?: number; detail?: string; held?: boolean }): void;
  /** The GPUs that the op holds. */
  grant?: Grant;
  /** Records the peak memory of the programs. Set only for a local job. */
  peak?: PeakMemory | undefined;
  /** Adds a line to the job's log on this host. */
  warn?(text: string): void;
  /**
   * Resolves once all disks of the job respond. It is present only if the op works on a user's own files, whose mounts
   * may hang.
   * @throws the reason of `signal`
   */
  waitForDisks?(): Promise<void>;
  /** While this returns false, the executor skips its periodic size checks of the folder in which a program runs. */
  mayExceedBounds?: () => Promise<boolean>;
  services: S;
}

/** An op takes its args and returns its result object. @throws TaskError with an op error code. */
export type Op<S extends Services = Services> = (args: unknown, run: OpRun<S>) => Promise<Record<string, unknown>>;

/** Ops by name. An undefined entry removes an op that sessions have by default. */
export type OpTable<S extends Services = Services> = Readonly<Record<string, Op<S> | undefined>>;

/** The maximum size in bytes of an answer of `read` or `ffprobe`, which is the remote protocol's payload limit. */
export const MAX_INLINE_BYTES = 4_194_304;
/** The bytes allowed for the rest of the message around an op's answer: ids, the job token and the end of the log. */
export const ENVELOPE_BYTES = 24 * 1024;

/** @throws TaskError `invalid_args` naming the first field that is wrong. */
export function parseArgs<T extends z.ZodType>(schema: T, args: unknown): z.infer<T> {
  const parsed = schema.safeParse(args ?? {});
  if (parsed.success) return parsed.data;
  const issue = parsed.error.issues[0];
  const field = issue?.path.join('.') ?? '';
  throw new TaskError('invalid_args', `${field === '' ? 'args' : `args.${field}`}: ${issue?.message ?? 'invalid'}`);
}

/** Returns an aborted signal's reason as the error of the op. */
export function abortReason(signal: AbortSignal): TaskError {
  return signal.reason instanceof TaskError ? signal.reason : new TaskError('cancelled', 'the op was cancelled');
}

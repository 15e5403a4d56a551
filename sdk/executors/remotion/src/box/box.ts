/**
 * The box in which hostile projects run. The ops know only this interface. What stands behind it is a container engine.
 */
import type { Command } from '@reelhost/containers/container-run';
import type { BoxSession as LabelledSession } from '@reelhost/containers/labels';
import type { Logger } from '@reelhost/daemon';
import type { SessionFiles } from '@reelhost/session-ops/session/session-files';
import type { ConfiguredLimits } from '../core/command-limits.js';
import type { CpuPriority } from '../core/command-slice.js';
import type { Dialect } from '../core/dialect.js';
import type { Pairing } from '../core/image-layout.js';
import type { Quota } from './agent/protocol.js';

export type { Command };

/** A session of the broker. `spec` is that of its job, and names the template. */
export type BoxSession = LabelledSession & { readonly spec?: unknown };

/** What was proven of this computer, in the words of the task's attributes. */
export type Containment =
  | {
      readonly container: 'docker' | 'podman';
      readonly containerMode: 'rootful' | 'rootless' | 'vm';
      readonly runtimeImageDigest: string;
      /** A drawback of the image that the owner has accepted. */
      readonly containerCaveat?: string;
    }
  /** Nothing is offered. The sentence says why, and what to do. */
  | { readonly container: 'none'; readonly containerReason: string };

/** What the executor's options say about containers. */
export interface BoxOptions extends Quota, ConfiguredLimits {
  /** Socket of the engine. Undefined: the usual places. */
  readonly engine: string | undefined;
  /** Name or digest of the runtime image. */
  readonly image: string;
  readonly pairing: Pairing;
  /** The CPU priority of commands. Default: `low`. */
  readonly priority?: CpuPriority;
  /** Starts a process that kills the commands if this one dies. Without it they run until the next executor starts. */
  readonly guardsCommands?: true;
  /** Whether the broker has an open workspace session. Without an answer, the workspaces in the engine decide. */
  hasOpenSession?(): Promise<boolean | undefined>;
  /** Waits between two checks of the engine, and rejects when `signal` aborts. Default: a timer. */
  sleep?(ms: number, signal: AbortSignal): Promise<void>;
  readonly log: Logger;
  /** Called with the first result and after each change, e.g. when the engine ended or came back. */
  onContainment(containment: Containment): void;
}

/** Finds an engine and proves it. It goes on looking until it is closed, and never rejects for lack of an engine. */
export type OpenBoxes = (options: BoxOptions) => Promise<Boxes>;

/** The workspaces of this computer's sessions. */
export interface Boxes {
  /**
   * Opens the workspace of a session; the first use of it makes it. It takes over the one that an ended executor left,
   * with its files.
   *
   * A workspace ends with the folder of its session: when `dir` is gone, the containers and the volume go too. A
   * cancelled session has no other sign of its end.
   */
  open(session: BoxSession, signal: AbortSignal): Promise<Workspace>;
  /** Stops looking after the engine. Workspaces stay for the next executor. */
  close(): Promise<void>;
}

/** The files of one session and the commands that run on them. All paths come from outside; an absent one is `not_found`. */
export interface Workspace extends SessionFiles {
  readonly dialect: Dialect;
  /** Whether the image has one of the landmarks of core/image-layout.ts. */
  imageHas(landmark: string): Promise<boolean>;
  /** Files and folders below `path`, at most `depth` levels deep. */
  list(path: unknown, depth: number): Promise<readonly Entry[]>;
  /** Removes a file or a folder with everything in it. False: nothing was there. */
  remove(path: unknown): Promise<boolean>;
  /** Bytes in use, and processes that run now. */
  usage(): Promise<{ readonly diskUsedBytes: number; readonly openProcesses: number }>;
  /** Runs one command in a container of its own. Nothing of it stays behind but its files. */
  run(command: Command): Promise<CommandEnd>;
}

/** One entry of a listing. */
export interface Entry {
  readonly path: string;
  readonly kind: 'file' | 'folder' | 'link' | 'other';
  readonly bytes: number;
}

/**
 * How a command ended. Other ends are thrown as a TaskError: `timeout`, `memory_limit` (the `reason` in its details is
 * `memory` or `shared_memory`), `disk_full`, `container_unavailable`, or the reason of the signal.
 */
export interface CommandEnd {
  readonly exitCode: number;
  readonly durationMs: number;
  /** False when the engine was away for a while. What the command wrote in that time is lost. */
  readonly isOutputComplete: boolean;
}

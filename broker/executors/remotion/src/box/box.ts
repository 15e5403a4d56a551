/**
 * Declares the interface of the container sandbox ("box") in which untrusted projects run. The ops know only this
 * interface, and a container engine implements it.
 */
import type { Command } from '@reelhost/containers/container-run';
import type { BoxSession as LabelledSession } from '@reelhost/containers/labels';
import type { Logger } from '@reelhost/daemon/log/daemon-log';
import type { SessionFiles } from '@reelhost/session-ops/session/session-files';
import type { ConfiguredLimits } from '../core/command-limits.js';
import type { CpuPriority } from '../core/command-slice.js';
import type { Dialect } from '../core/dialect.js';
import type { Pairing } from '../core/image-layout.js';
import type { Quota } from './agent/protocol.js';

export type { Command };

/**
 * A session of the broker. `spec` holds the parameters of the session's gateway job, and names the project template.
 */
export type BoxSession = LabelledSession & { readonly spec?: unknown };

/** The result of probing the container engine. The executor announces these fields as its task's attributes. */
export type Containment =
  | {
      readonly container: 'docker' | 'podman';
      readonly containerMode: 'rootful' | 'rootless' | 'vm';
      readonly runtimeImageDigest: string;
      /** A warning that the image lacks packages and fonts for ReelBolt. Set if `--allow-own-image` accepts that. */
      readonly containerCaveat?: string;
    }
  /** The executor offers no workspaces. `containerReason` says why, and what to do. */
  | { readonly container: 'none'; readonly containerReason: string };

/** The executor's options for containers. */
export interface BoxOptions extends Quota, ConfiguredLimits {
  /** The engine's socket. If it is undefined, the usual paths are tried. */
  readonly engine: string | undefined;
  /** Name or digest of the runtime image. */
  readonly image: string;
  readonly pairing: Pairing;
  /** The CPU priority of commands. Default: `low`. */
  readonly priority?: CpuPriority;
  /**
   * Starts a guard that kills the running commands if the executor dies. Without it they run until the next executor
   * starts.
   */
  readonly guardsCommands?: true;
  /**
   * Whether the broker has an open workspace session, or undefined if that is unknown. The sandbox then assumes that
   * one is open if this host has any workspace.
   */
  hasOpenSession?(): Promise<boolean | undefined>;
  /** Waits between two checks of the engine, and rejects when `signal` aborts. Default: a timer. */
  sleep?(ms: number, signal: AbortSignal): Promise<void>;
  readonly log: Logger;
  /** Called with the first result and after each change, e.g. when the engine ended or came back. */
  onContainment(containment: Containment): void;
}

/**
 * Finds a container engine and probes it. If there is none, the promise still resolves, and the search continues until
 * `close`.
 */
export type OpenBoxes = (options: BoxOptions) => Promise<Boxes>;

/** The workspaces of this computer's sessions. */
export interface Boxes {
  /**
   * Opens a session's workspace, which is created on first use. If an earlier executor left one, this takes it over
   * with its files.
   *
   * The workspace's containers and volume are removed once the session's `dir` is gone, because nothing else tells the
   * executor that a cancelled session has ended.
   */
  open(session: BoxSession, signal: AbortSignal): Promise<Workspace>;
  /** Stops monitoring the engine. The workspaces of open sessions stay for the next executor. */
  close(): Promise<void>;
}

/** One session's files and the commands that run on them. All paths are untrusted, and a missing one is `not_found`. */
export interface Workspace extends SessionFiles {
  readonly dialect: Dialect;
  /** Whether the image has this path, which must be one of `MARKER_PATHS` in core/image-layout.ts. */
  imageHas(markerPath: string): Promise<boolean>;
  /** Files and folders below `path`, at most `depth` levels deep. */
  list(path: unknown, depth: number): Promise<readonly Entry[]>;
  /** Removes a file, or a folder with everything in it. Returns false if nothing was there. */
  remove(path: unknown): Promise<boolean>;
  /** Bytes in use, and processes that run now. */
  usage(): Promise<{ readonly diskUsedBytes: number; readonly openProcesses: number }>;
  /** Runs one command in a container of its own. Only the files that it wrote to the workspace outlive it. */
  run(command: Command): Promise<CommandEnd>;
}

/** One entry of a listing. */
export interface Entry {
  readonly path: string;
  readonly kind: 'file' | 'folder' | 'link' | 'other';
  readonly bytes: number;
}

/**
 * The result of a command that exited by itself. Any other outcome is thrown as a TaskError: `timeout`, `memory_limit`
 * (the `reason` in its details is `memory` or `shared_memory`), `disk_full`, `container_unavailable`, or the reason of
 * the signal.
 */
export interface CommandEnd {
  readonly exitCode: number;
  readonly durationMs: number;
  /** False if some output may be lost, as when the engine was unavailable for a while. */
  readonly isOutputComplete: boolean;
}

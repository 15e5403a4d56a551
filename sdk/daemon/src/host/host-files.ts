/**
 * Defines the small files in a state directory through which daemons and commands share their state. Each is replaced
 * as a whole. Commands write `bridge.control.json` and `bridge.cancel.json`, and if several do so at once, the last one
 * wins. Every other file has one writing process. Other programs read these files too, so fields are only ever added.
 * Times are RFC 3339, UTC.
 */

import { closeSync, constants, fstatSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MAX_SOCKET_PATH_BYTES, redactLine } from '@reelhost/protocol';
import { writeWhole } from '../fs/whole-file.js';
import { bootId } from '../platform/boot.js';

/**
 * `broker.address.json`: where the broker listens, or listened last. It lets a command find the socket without the
 * environment of a login, as under cron or su.
 */
export interface BrokerAddressFile {
  readonly schema: 'reelhost.broker-address/1';
  readonly socket: string;
  /** The broker's persistent socket and the process that listens on it. Set if a logout would remove `socket`. */
  readonly lasting?: { readonly socket: string; readonly pid: number; readonly mark: string | null };
}

/** A bridge that has not written or confirmed its status for this long is stuck. It equals three refresh intervals. */
export const BRIDGE_STALE_MS = 15_000;

/**
 * `bridge.status.json` and `bencher.status.json`. The bridge rewrites its file at every change, and at a fixed interval
 * while it holds a job. In between, it confirms the file on its {@link statusSocketOf | status socket}.
 */
export interface BridgeStatusFile extends BridgeView {
  readonly schema: 'reelhost.bridge-status/1';
  readonly pid: number;
  /** The boot in which `pid` ran. */
  readonly boot?: string | null;
  readonly protocol?: string;
  readonly gateway: string;
  /** Device id or worker name. */
  readonly name: string;
  readonly kind: 'device' | 'pool' | 'runner';
  readonly version: string;
  readonly since: string;
  readonly reason?: string;
  /** When the bridge tries to connect next. Null unless it waits for that. */
  readonly nextAttemptAt: string | null;
  /** Why the bridge is paused: `owner` for the owner's pause, or else a {@link GuestCode}. */
  readonly pauseCode: string | null;
  readonly pauseNote: string | null;
  readonly pausedUntil: string | null;
  readonly lastError?: { readonly message: string; readonly at: string };
  readonly updatedAt: string;
}

/** The part of the status file that comes from the bridge's core. */
export interface BridgeView {
  readonly state: string;
  readonly healthy: boolean;
  /** What to do about an unhealthy state. */
  readonly fix?: string | null;
  readonly runnerId: string | null;
  readonly slots: number;
  readonly freeSlots: number;
  readonly paused: boolean;
  /** The gateway's operator has paused this runner. Absent otherwise. */
  readonly pausedByGateway?: boolean;
  /** The connected gateway has not named itself as a reelhost gateway. Absent otherwise. */
  readonly isOtherGateway?: boolean;
  readonly broker: 'absent' | 'ready' | 'wedged' | 'full';
  /** The job types that the gateway may assign. */
  readonly jobTypes: readonly string[];
  /** The tasks that this host's executors serve but that the bridge does not offer to the gateway. */
  readonly notOffered: readonly { readonly task: string; readonly reason: string }[];
  readonly skewMs: number | null;
  readonly jobs: readonly BridgeJob[];
  /** Only if the bridge relays requests to a model server. */
  readonly model?: ModelRelayView;
}

export interface ModelRelayView {
  readonly url: string;
  /** Null until the server has listed its models. */
  readonly serverKind: string | null;
  readonly models: readonly string[];
  /** Why the latest request for the server's models failed. */
  readonly problem: string | null;
  /** The maximum number of requests that the model server gets at once. */
  readonly concurrency: number;
  /** Requests that the server is working on. */
  readonly active: number;
  /** Requests that wait for their turn. */
  readonly waiting?: number;
  /** Why the unload command failed the last time. */
  readonly unloadProblem?: string;
  /** The server has answered 401 or 403, and has accepted no key since. */
  readonly isKeyRejected?: boolean;
  /**
   * The number of successful requests since the bridge started. `failed` counts the failed ones, including error
   * replies of the model server. `refused` counts those that the bridge rejected without forwarding them.
   */
  readonly served: number;
  readonly failed: number;
  readonly refused: number;
  /** True if the relay is unused because the host's gateway is a reelhost gateway, which sends no model requests. */
  readonly isUnused?: boolean;
}

export interface BridgeJob {
  readonly jobId: string;
  readonly jobType: string;
  /** The epoch of the lease, which grows with each assignment of the job. */
  readonly epoch: number | null;
  readonly sessionId: string | null;
  /** How much longer the bridge can rely on the job's lease. */
  readonly leaseLeftMs: number | null;
  /** The op in progress. Null between ops. */
  readonly op: string | null;
  /** The job has ended on this host, and the gateway has not confirmed that yet. */
  readonly ending: boolean;
  /**
   * Whether the job's engine client replays it if the host's owner ends it. If false, its workflow run fails.
   */
  readonly isReplayed?: boolean | undefined;
  /** Whether cancelling this job makes the host take no job from the gateway for 2 minutes. */
  readonly drainsAfterCancel?: boolean;
  /**
   * The time by which a pause must end, or else the job fails or loses its Remotion workspace. Set only if the job
   * would stay on this host during `pause --now`.
   */
  readonly resumeBy?: string;
  /**
   * The time by which the job must finish if `pause --now` or a drain delays it: just before its token expires, or the
   * drain's deadline if that is earlier. Set only together with `resumeBy`.
   */
  readonly finishBy?: string;
  /** At this time the job's current op continues in spite of `pause --now`. */
  readonly continuesAt?: string;
  /** `pause --now` does not hand this job back. */
  readonly staysInPause?: boolean;
  /** True if the job keeps running while `pause --now` or a `[guest]` rule suspends other work. */
  readonly runsOn?: boolean;
  /** The job's name and organisation, if the gateway sent them. They are safe to print, and only for display. */
  readonly name?: string | undefined;
  readonly org?: string | undefined;
  /** The workspace, project and workflow of the job, as the gateway names them. Safe to print, and only for display. */
  readonly display?: {
    readonly workspaceName?: string | undefined;
    readonly projectName?: string | undefined;
    readonly workflowName?: string | undefined;
  };
}

/** `bridge.control.json`: the owner's pause. It survives a restart, and only the CLI's `writePause` writes it. */
export interface BridgeControlFile {
  readonly schema: 'reelhost.bridge-control/1';
  readonly paused: boolean;
  /** `pause --now`: running work stops too. */
  readonly now?: boolean;
  /** At most {@link MAX_NOTE_CHARS} characters. */
  readonly note?: string;
  /** The pause ends by itself at this time. */
  readonly until?: string;
  /** The pause also ends when the host reaches this uptime. */
  readonly untilUptimeSec?: number;
  /**
   * The time until which `reelhost leave` waits for the gateway's jobs. The bridge lets those jobs run until then.
   */
  readonly leavesBy?: string;
  readonly requestedAt: string;
}

/** `bridge.cancel.json`: the assignments that the owner has cancelled. The bridge ends them. */
export interface BridgeCancelFile {
  readonly schema: 'reelhost.bridge-cancel/1';
  readonly jobs: readonly Pick<BridgeJob, 'jobId' | 'epoch'>[];
}

/** `guest.status.json`: what `reelhost up` concludes from its `[guest]` rules. Written at every change. */
export interface GuestStatusFile {
  readonly schema: 'reelhost.guest-status/1';
  readonly pid: number;
  readonly boot?: string | null;
  /** Why the host may not work now; null when it may. `reason` is a part of a sentence. */
  readonly closed: { readonly code: GuestCode; readonly reason: string; readonly until: string | null } | null;
  readonly rules: GuestRules;
  /** The host is keeping the computer from sleeping now. */
  readonly keepsAwake: boolean;
  /** Why the system did not grant the last request to stay awake. */
  readonly awakeRefusal?: string | null;
}

/** Why the `[guest]` rules forbid the host to work. */
export type GuestCode = 'outside_hours' | 'in_use' | 'on_battery' | 'presence_unknown';

/** The rules for when and how a host may work: the table `[guest]` of the configuration. */
export interface GuestRules {
  /** When the host may work, such as `Mon-Fri 18:00-08:00`. An empty list means always. */
  readonly hours: readonly string[];
  /**
   * The host works only when nobody has used the computer for this many minutes. With 0 it also works while somebody
   * uses the computer.
   */
  readonly away_min: number;
  readonly on_battery: 'work' | 'pause';
  /** What becomes of running work when the host may no longer work. */
  readonly running_work: 'pause' | 'finish';
  /** The CPU priority of the work. */
  readonly priority: 'lowest' | 'low';
  readonly stay_awake: boolean;
}

export const MAX_NOTE_CHARS = 200;

export const HOST_FILES = {
  brokerAddress: 'broker.address.json',
  /** A `HostPolicy` of @reelhost/protocol, written by `reelhost up`. */
  brokerPolicy: 'broker.policy.json',
  bencherStatus: 'bencher.status.json',
  bridgeStatus: 'bridge.status.json',
  bridgeControl: 'bridge.control.json',
  bridgeCancel: 'bridge.cancel.json',
  guestStatus: 'guest.status.json',
  upStatus: 'up.status.json',
  upLock: 'up.lock',
  /** A folder: requests of commands to `reelhost up`, and its replies. */
  upRequests: 'up.requests',
  /** A folder: the log of `reelhost up` and its components. */
  hostLog: 'up.logs',
} as const;

/**
 * Returns the path of a bridge's status socket, or undefined if the state directory's path is too long for one. The
 * bridge answers each connection with the milliseconds since it last found its status file up to date.
 */
export function statusSocketOf(stateDir: string, name: keyof typeof HOST_FILES): string | undefined {
  const path = join(stateDir, HOST_FILES[name].replace('status.json', 'sock'));
  return Buffer.byteLength(path) <= MAX_SOCKET_PATH_BYTES ? path : undefined;
}

/** The size limit of a host file. Valid ones have a few kilobytes. */
const MAX_FILE_BYTES = 4_194_304;

/** Reads a host file without blocking, so that a pipe at its path cannot stop the reader. @throws Error */
export function readHostFile(stateDir: string, name: keyof typeof HOST_FILES): string {
  const file = openSync(join(stateDir, HOST_FILES[name]), constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const stat = fstatSync(file);
    if (stat.isFile() && stat.size <= MAX_FILE_BYTES) return readFileSync(file, 'utf8');
    throw new Error(`${HOST_FILES[name]} is not a file of reelhost: remove it`);
  } finally {
    closeSync(file);
  }
}

/**
 * Replaces a host file atomically. Content with a `pid` describes a running process, and means nothing after a reboot,
 * so it gets the field `boot` and is not flushed.
 * @throws the error of the file system
 */
export function writeHostFile(stateDir: string, name: keyof typeof HOST_FILES, content: object): void {
  const isStatus = 'pid' in content;
  const text = redactLine(JSON.stringify(isStatus ? { ...content, boot: bootId() } : content));
  writeWhole(join(stateDir, HOST_FILES[name]), `${text}\n`, { flush: !isStatus });
}

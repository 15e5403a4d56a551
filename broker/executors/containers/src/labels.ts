/**
 * Writes and reads the labels of our containers and volumes. From the labels alone, any executor can tell which session
 * one belongs to and when it may be removed.
 */
import { readFileSync, readlinkSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { hasProcessEnded, processMark } from '@reelhost/daemon/platform/processes';

/** A session of the broker. */
export interface BoxSession {
  readonly id: string;
  /**
   * The session's folder on the host, which the broker removes when the session ends. The workspace's files are not in
   * it, but in a volume of the container engine.
   */
  readonly dir: string;
}

/** Names of the labels. */
export const LABEL = {
  /** `workspace`, `command`, `probe` or `benchmark`. */
  kind: 'reelhost.kind',
  /**
   * Identifies the host by the device and inode of the folder that contains all session folders. That folder's path is
   * not enough, because another host may use the same path.
   */
  host: 'reelhost.host',
  session: 'reelhost.session',
  /** The session's folder. When it is gone, the session has ended. */
  folder: 'reelhost.folder',
  /** The executor process that created the container or volume. */
  generation: 'reelhost.generation',
  /** The expiry time, in UTC milliseconds. */
  until: 'reelhost.until',
} as const;

export type Labels = Readonly<Record<string, string>>;

/** Returns the labels of a session's container or volume that is needed for at most `seconds`. */
export function sessionLabels(kind: 'workspace' | 'command', session: BoxSession, seconds: number): Labels {
  return {
    ...labels(kind, seconds),
    [LABEL.host]: hostOf(session.dir) ?? '',
    [LABEL.session]: session.id,
    [LABEL.folder]: session.dir,
  };
}

/** Returns the labels of a container or volume that belongs to no session. */
export function labels(kind: string, seconds: number): Labels {
  const until = String(Date.now() + seconds * 1_000);
  return { [LABEL.kind]: kind, [LABEL.generation]: generation(), [LABEL.until]: until };
}

/** Whether a container or volume with these labels may be removed. False if reelhost did not create it. */
export function isUseless(found: Labels, now: number): boolean {
  if (found[LABEL.kind] === undefined) return false;
  if (!isOurs(found)) return (isOrphan(found) && !isHidden(found)) || Number(found[LABEL.until]) < now;
  // Keep a workspace whose executor has ended, because the next executor takes it over. A command's container is
  // useless without its executor.
  return !exists(found[LABEL.folder] as string) || (found[LABEL.kind] === 'command' && isOrphan(found));
}

/** Whether a container or volume belongs to a session of this host. */
export function isOurs(found: Labels): boolean {
  const folder = found[LABEL.folder];
  return folder !== undefined && hostOf(folder) === found[LABEL.host];
}

/**
 * Whether the session's folder is inaccessible, for example because it belongs to another user. That user's next
 * executor may still need the session's workspace.
 */
function isHidden(found: Labels): boolean {
  try {
    exists(found[LABEL.folder] ?? '');
    return false;
  } catch {
    return true;
  }
}

function hostOf(folder: string): string | undefined {
  try {
    const { dev, ino } = statSync(dirname(folder));
    return `${dev}:${ino}`;
  } catch {
    return undefined;
  }
}

/** Whether a session's folder is still there. */
export function exists(folder: string): boolean {
  return statSync(folder, { throwIfNoEntry: false }) !== undefined;
}

/** Identifies this executor process by the machine's boot id, the PID namespace, the PID and the process's start. */
export function generation(): string {
  return `${machine()}/${process.pid}/${processMark(process.pid) ?? ''}`;
}

function machine(): string {
  try {
    return `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()}/${readlinkSync('/proc/self/ns/pid')}`;
  } catch {
    return '/'; // Systems other than Linux have no PID namespaces, so all executors can share one value.
  }
}

/** Whether a container or volume belongs to an executor that is running, or whose state cannot be checked from here. */
export function isInUse(found: Labels): boolean {
  return !isOrphan(found);
}

/**
 * Whether this container is left over from before a reboot. A running container with another boot id is not, because
 * its executor runs on another kernel, such as that of Docker Desktop's VM.
 */
export function isFromEarlierBoot(container: { readonly Labels: Labels; readonly State: string }): boolean {
  const [boot] = (container.Labels[LABEL.generation] ?? '').split('/');
  const [own] = machine().split('/');
  return container.State !== 'running' && Boolean(boot && own) && boot !== own;
}

/**
 * Whether the executor in the labels has ended. False if it ran on another machine, in another PID namespace or before
 * a reboot.
 */
function isOrphan(found: Labels): boolean {
  const parts = (found[LABEL.generation] ?? '').split('/');
  const [pid = '', mark = ''] = parts.slice(-2);
  return parts.slice(0, -2).join('/') === machine() && /^\d+$/.test(pid) && hasProcessEnded(Number(pid), mark || null);
}

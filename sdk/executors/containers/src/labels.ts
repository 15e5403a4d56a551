/**
 * The labels of our containers and volumes. They say whose session something belongs to and when it has lost its use,
 * also to an executor that knows nothing else of it.
 */
import { readFileSync, readlinkSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { hasProcessEnded } from '@reelhost/daemon/platform';
import { processMark } from '@reelhost/daemon/processes';

/** A session of the broker. */
export interface BoxSession {
  readonly id: string;
  /** The session's folder on this computer. It holds no files. The broker removes it when the session ends. */
  readonly dir: string;
}

/** Names of the labels. */
export const LABEL = {
  /** `workspace`, `command`, `probe` or `benchmark`. */
  kind: 'reelhost.kind',
  /** The folder of all sessions, as a device and a file number: another host may use the same path. */
  host: 'reelhost.host',
  session: 'reelhost.session',
  /** The session's folder. When it is gone, the session has ended. */
  folder: 'reelhost.folder',
  /** The executor process that made it. */
  generation: 'reelhost.generation',
  /** UTC milliseconds. Later it is of no use to anybody. */
  until: 'reelhost.until',
} as const;

export type Labels = Readonly<Record<string, string>>;

/** Labels for something of a session that is used for `seconds` at most. */
export function sessionLabels(kind: 'workspace' | 'command', session: BoxSession, seconds: number): Labels {
  return {
    ...labels(kind, seconds),
    [LABEL.host]: hostOf(session.dir) ?? '',
    [LABEL.session]: session.id,
    [LABEL.folder]: session.dir,
  };
}

/** Labels for something without a session. */
export function labels(kind: string, seconds: number): Labels {
  const until = String(Date.now() + seconds * 1_000);
  return { [LABEL.kind]: kind, [LABEL.generation]: generation(), [LABEL.until]: until };
}

/** Whether something with these labels has lost its use. False also for what belongs to others. */
export function isUseless(found: Labels, now: number): boolean {
  if (found[LABEL.kind] === undefined) return false;
  if (!isOurs(found)) return (isOrphan(found) && !isHidden(found)) || Number(found[LABEL.until]) < now;
  // A workspace waits for the next executor, a command does not.
  return !exists(found[LABEL.folder] as string) || (found[LABEL.kind] === 'command' && isOrphan(found));
}

/** Whether something belongs to a session of this host. */
export function isOurs(found: Labels): boolean {
  const folder = found[LABEL.folder];
  return folder !== undefined && hostOf(folder) === found[LABEL.host];
}

/** Whether the folder belongs to another user. Its workspace may wait for the next executor too. */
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

/** This machine since it was started, its space of process ids, the process, and when that was started. */
export function generation(): string {
  return `${machine()}/${process.pid}/${processMark(process.pid) ?? ''}`;
}

function machine(): string {
  try {
    return `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()}/${readlinkSync('/proc/self/ns/pid')}`;
  } catch {
    return '/'; // Not Linux: all processes see each other.
  }
}

/** Whether something belongs to an executor that runs, or to one that cannot be judged from here. */
export function isInUse(found: Labels): boolean {
  return !isOrphan(found);
}

/**
 * Whether a reboot has left this container behind. A running one with another boot id belongs to an executor on another
 * kernel, such as the VM of Docker Desktop.
 */
export function isFromEarlierBoot(container: { readonly Labels: Labels; readonly State: string }): boolean {
  const [boot] = (container.Labels[LABEL.generation] ?? '').split('/');
  const [own] = machine().split('/');
  return container.State !== 'running' && Boolean(boot && own) && boot !== own;
}

/** Its executor has ended. One on another machine, or in another container, cannot be judged. */
function isOrphan(found: Labels): boolean {
  const parts = (found[LABEL.generation] ?? '').split('/');
  const [pid = '', mark = ''] = parts.slice(-2);
  return parts.slice(0, -2).join('/') === machine() && /^\d+$/.test(pid) && hasProcessEnded(Number(pid), mark || null);
}

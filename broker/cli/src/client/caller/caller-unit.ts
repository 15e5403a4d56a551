/**
 * Tells whether systemd will end a host together with whatever started it. A host stays in its caller's control group,
 * whose limits it must not escape. Only what the kernel, logind and systemd report counts: without an answer, nothing is said.
 */

import { existsSync, readFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { shellWord } from '@reelhost/protocol/internal';
import { runShort } from '../../short-program.js';
import { serviceStart } from './own-service.js';
import { lingers, managerEnvironment } from './systemd.js';

/** Where a process lies among the units of systemd. */
export interface UnitPlace {
  readonly unit: string;
  /** The id of the user whose `user@.service` holds the unit. Undefined for a unit of the system, such as a session. */
  readonly managerUid?: number;
}

/** Why a host will end, and how to prevent it. */
export interface EarlyEnd {
  readonly message: string;
  readonly fix: string;
}

/** The test of sd_booted(3). A container may see the control groups of its machine, but not this folder. */
const BOOTED = '/run/systemd/system';
/** A manager that does not answer must not hold up the command for long. */
const ANSWER_WITHIN_MS = 3_000;
const PROPERTIES = 'Type,ExitType,MainPID,KillMode,RemainAfterExit';

/**
 * The line for a host that this process starts, or that it is. Never rejects.
 * @returns undefined if nothing is known to end that host
 */
export async function earlyEndWarning(role: 'caller' | 'host', stateDir: string): Promise<string | undefined> {
  const place = placeOf(process.pid);
  if (place === undefined) return undefined;
  const end = (await unitEnd(place, role, stateDir)) ?? (await logoutEnd(process.pid));
  return end && `${end.message}; ${end.fix}`;
}

/** Set if the process lies below the `user@.service` of a user who does not linger. Never rejects. */
export async function logoutEnd(pid: number): Promise<EarlyEnd | undefined> {
  const uid = placeOf(pid)?.managerUid;
  const user = uid === undefined ? undefined : await nameOf(uid).catch(() => undefined);
  if (user === undefined || lingers(user)) return undefined;
  return { message: 'this host ends when you log out', fix: `to keep it: loginctl enable-linger ${shellWord(user)}` };
}

/** Reads the text of `/proc/PID/cgroup`. Like systemd, it takes the first group that is no slice for the unit. */
export function unitPlace(cgroups: string): UnitPlace | undefined {
  // A kernel may show both hierarchies, although systemd uses only one of them.
  const path = (/^0::(\/.+)$/m.exec(cgroups) ?? /^\d+:name=systemd:(.*)$/m.exec(cgroups))?.[1] ?? '';
  const [outer = '', inner] = path
    .split('/')
    .filter((name) => name !== '' && !name.endsWith('.slice'))
    // systemd puts `_` before a name that could be taken for a file of the kernel.
    .map((name) => name.replace(/^_/, ''));
  const uid = /^user@(\d+)\.service$/.exec(outer)?.[1];
  if (uid !== undefined && inner !== undefined) return { unit: inner, managerUid: Number(uid) };
  return /\.(?:service|scope)$/.test(outer) ? { unit: outer } : undefined;
}

/** Whether a service with this output of `systemctl show` kills all its processes as soon as its command has returned. */
export function endsWithCommand(properties: string, role: 'caller' | 'host', pid: number): boolean {
  const lines = properties.split('\n');
  const get = (name: string): string | undefined =>
    lines.find((line) => line.startsWith(`${name}=`))?.slice(name.length + 1);
  const kills = get('KillMode') === 'control-group' || get('KillMode') === 'mixed';
  if (!kills || get('RemainAfterExit') !== 'no' || get('ExitType') === 'cgroup') return false;
  // A unit without a `Type` is `simple`, and ends with its main process too.
  if (get('MainPID') === String(pid)) return role === 'caller' && get('Type') !== 'forking';
  return get('Type') === 'oneshot';
}

function placeOf(pid: number): UnitPlace | undefined {
  try {
    return existsSync(BOOTED) ? unitPlace(readFileSync(`/proc/${pid}/cgroup`, 'utf8')) : undefined;
  } catch {
    // The process has ended, or the kernel has no control groups.
    return undefined;
  }
}

async function unitEnd(place: UnitPlace, role: 'caller' | 'host', stateDir: string): Promise<EarlyEnd | undefined> {
  const { unit, managerUid } = place;
  // After `sudo`, `systemctl --user` would ask another manager than the unit's.
  if (!unit.endsWith('.service') || (managerUid !== undefined && managerUid !== process.getuid?.())) return undefined;
  const args = [...(managerUid === undefined ? [] : ['--user']), 'show', `--property=${PROPERTIES}`, '--', unit];
  const { stdout } = await runShort('systemctl', args, { env: managerEnvironment(), timeout: ANSWER_WITHIN_MS });
  if (!endsWithCommand(stdout, role, process.pid)) return undefined;
  return {
    message: `this host ends with ${unit}, even if jobs are left`,
    fix: `to keep one running: ${serviceStart({ stateDir }) ?? 'reelhost service install'}`,
  };
}

/** `sudo` keeps the control group, so the manager may be another user's. */
async function nameOf(uid: number): Promise<string | undefined> {
  if (uid === process.getuid?.()) return userInfo().username;
  const { stdout, failure } = await runShort('id', ['-nu', String(uid)], { timeout: ANSWER_WITHIN_MS });
  return failure === undefined ? stdout : undefined;
}

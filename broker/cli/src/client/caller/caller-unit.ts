/**
 * Finds out whether systemd will kill a host when the unit or the login of the process that started the host ends. That
 * can happen because a host stays in the starting process's control group, so as not to escape that group's limits. The
 * warning relies only on what the kernel, logind and systemd report, so there is none if they do not answer.
 */

import { existsSync, readFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { shellWord } from '@reelhost/protocol/internal';
import { runShort } from '../../short-program.js';
import { serviceStart } from './own-service.js';
import { lingers, managerEnvironment } from './systemd.js';

/** The systemd unit that contains a process. */
export interface ProcessUnit {
  readonly unit: string;
  /** The id of the user whose `user@.service` holds the unit. Undefined for a unit of the system, such as a session. */
  readonly managerUid?: number;
}

/** Why a host will end, and how to prevent it. */
export interface EarlyEnd {
  readonly message: string;
  readonly fix: string;
}

/**
 * The folder that exists only if systemd is running; see sd_booted(3). Control groups are no proof of that, because a
 * container without systemd may see those of its machine.
 */
const BOOTED = '/run/systemd/system';
/** The timeout of a `systemctl` query, so that an unresponsive systemd does not hold up the command for long. */
const ANSWER_WITHIN_MS = 3_000;
const PROPERTIES = 'Type,ExitType,MainPID,KillMode,RemainAfterExit';

/**
 * Returns a warning if systemd will kill the host early. `role` is `caller` if this process starts the host, and `host`
 * if this process is the host. Never rejects.
 * @returns undefined if nothing is known to end the host
 */
export async function earlyEndWarning(role: 'caller' | 'host', stateDir: string): Promise<string | undefined> {
  const processUnit = unitOf(process.pid);
  if (processUnit === undefined) return undefined;
  const end = (await unitEnd(processUnit, role, stateDir)) ?? (await logoutEnd(process.pid));
  return end && `${end.message}; ${end.fix}`;
}

/**
 * Warns that the host will end at logout, if the process runs in the `user@.service` of a user for whom
 * `loginctl enable-linger` is off. Never rejects.
 */
export async function logoutEnd(pid: number): Promise<EarlyEnd | undefined> {
  const uid = unitOf(pid)?.managerUid;
  const user = uid === undefined ? undefined : await nameOf(uid).catch(() => undefined);
  if (user === undefined || lingers(user)) return undefined;
  return { message: 'this host ends when you log out', fix: `to keep it: loginctl enable-linger ${shellWord(user)}` };
}

/** Finds the unit in the text of `/proc/PID/cgroup`. Like systemd, it takes the first group that is not a slice. */
export function parseUnit(cgroups: string): ProcessUnit | undefined {
  // Take the cgroup v2 path, or else the cgroup v1 path. The file may list both, but systemd uses only one of them.
  const path = (/^0::(\/.+)$/m.exec(cgroups) ?? /^\d+:name=systemd:(.*)$/m.exec(cgroups))?.[1] ?? '';
  const [outer = '', inner] = path
    .split('/')
    .filter((name) => name !== '' && !name.endsWith('.slice'))
    // systemd puts `_` before a name that could clash with one of the kernel's control files.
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
  // Unless it has `Type=forking`, a unit ends when its main process exits. If this process is the main process, that
  // kills a host that it has started, but does no harm if it is the host itself.
  if (get('MainPID') === String(pid)) return role === 'caller' && get('Type') !== 'forking';
  return get('Type') === 'oneshot';
}

function unitOf(pid: number): ProcessUnit | undefined {
  try {
    return existsSync(BOOTED) ? parseUnit(readFileSync(`/proc/${pid}/cgroup`, 'utf8')) : undefined;
  } catch {
    // The process has ended, or the kernel has no control groups.
    return undefined;
  }
}

async function unitEnd(
  processUnit: ProcessUnit,
  role: 'caller' | 'host',
  stateDir: string,
): Promise<EarlyEnd | undefined> {
  const { unit, managerUid } = processUnit;
  // Skip the unit of another user, as after `sudo`, because `systemctl --user` would query the wrong systemd instance.
  if (!unit.endsWith('.service') || (managerUid !== undefined && managerUid !== process.getuid?.())) return undefined;
  const args = [...(managerUid === undefined ? [] : ['--user']), 'show', `--property=${PROPERTIES}`, '--', unit];
  const { stdout } = await runShort('systemctl', args, { env: managerEnvironment(), timeout: ANSWER_WITHIN_MS });
  if (!endsWithCommand(stdout, role, process.pid)) return undefined;
  return {
    message: `this host ends with ${unit}, even if jobs are left`,
    fix: `to keep one running: ${serviceStart({ stateDir }) ?? 'reelhost service install'}`,
  };
}

/** Returns a user's name. The user may not be the current one, because `sudo` keeps the caller's control group. */
async function nameOf(uid: number): Promise<string | undefined> {
  if (uid === process.getuid?.()) return userInfo().username;
  const { stdout, failure } = await runShort('id', ['-nu', String(uid)], { timeout: ANSWER_WITHIN_MS });
  return failure === undefined ? stdout : undefined;
}

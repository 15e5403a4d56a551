/** Checks what a host needs under WSL 2. The checks follow Microsoft's documentation and have never run on Windows. */
import { existsSync, readdirSync, readFileSync, statfsSync } from 'node:fs';
import { release } from 'node:os';
import { nearestFolder } from '@reelhost/daemon/fs/private-folder';
import { type CheckResult, fail, pass, warn } from '@reelhost/daemon/host/host-check';
import type { GuestRules } from '@reelhost/daemon/host/host-files';
import { isWsl } from '@reelhost/daemon/platform/wsl';

/** The facts about the system on which the checks are based. */
export interface WslFacts {
  /** The kernel's release, as `uname -r` prints it. */
  readonly kernel: string;
  /** The name of the WSL distribution, from `WSL_DISTRO_NAME`. Undefined in a service, which lacks that variable. */
  readonly distribution: string | undefined;
  readonly hasSystemd: boolean;
  readonly hasKeepAlive: boolean;
  readonly stateDir: string;
  /** The `statfs` type of the state directory's file system. */
  readonly stateFsType: number;
}

/** Windows drives are mounted as 9P, as virtiofs (FUSE), or under WSL 1 as DrvFs. */
const WINDOWS_FS_TYPES = [0x01021997, 0x65735546, 0x53464846];

/** Reads the facts, or returns undefined outside WSL. */
export function readWslFacts(stateDir: string): WslFacts | undefined {
  if (!isWsl()) return undefined;
  return {
    kernel: release(),
    distribution: process.env['WSL_DISTRO_NAME'] || undefined,
    hasSystemd: existsSync('/run/systemd/system'),
    hasKeepAlive: readdirSync('/proc').some(isKeepAlive),
    stateDir,
    stateFsType: statfsSync(nearestFolder(stateDir)).type,
  };
}

function isKeepAlive(pid: string): boolean {
  try {
    return /^\d+$/.test(pid) && /(?:^|\/)sleep\0infinity\0$/.test(readFileSync(`/proc/${pid}/cmdline`, 'latin1'));
  } catch {
    return false;
  }
}

/** Checks the WSL setup, and whether the configured `[guest]` rules, if any, can work there. */
export function checkWsl(facts: WslFacts, guest: GuestRules | undefined): CheckResult[] {
  const { kernel, distribution = 'DISTRIBUTION', hasSystemd, hasKeepAlive, stateDir, stateFsType } = facts;
  if (kernel.endsWith('-Microsoft')) {
    return [fail('wsl', 'WSL 1 is not supported', `in Windows, run: wsl.exe --set-version ${distribution} 2`)];
  }
  return [
    warn('wsl', 'reelhost is untested under WSL 2', 'see "Windows" in docs/guides/install.md'),
    WINDOWS_FS_TYPES.includes(stateFsType)
      ? fail(
          'wsl_state',
          `${stateDir} is on a Windows drive, where locks, sockets and file modes are unreliable`,
          'set state_dir to a folder on the Linux file system, such as one in your Linux home',
        )
      : pass('wsl_state', 'the state directory is on the Linux file system'),
    hasSystemd
      ? pass('wsl_systemd', 'systemd runs')
      : warn(
          'wsl_systemd',
          'systemd is not running, so no service can be installed',
          'set systemd=true under [boot] in /etc/wsl.conf, then in Windows run: wsl.exe --shutdown',
        ),
    hasKeepAlive
      ? pass('wsl_alive', '"sleep infinity" runs; it keeps the distribution alive if wsl.exe started it')
      : warn(
          'wsl_alive',
          'WSL stops the distribution, services included, seconds after its last terminal closes',
          `have Windows run this at logon: wsl.exe -d ${distribution} -e sleep infinity`,
        ),
    ...checkGuest(guest),
  ];
}

function checkGuest(guest: GuestRules | undefined): CheckResult[] {
  const keys = [(guest?.away_min ?? 0) > 0 && 'away_min', guest?.stay_awake === true && 'stay_awake'].filter(Boolean);
  if (keys.length === 0) return [];
  const message = `[guest] ${keys.join(' and ')}: Linux neither sees input to Windows nor keeps Windows awake`;
  return [warn('wsl_guest', message, "use [guest] hours, and Windows' own power settings")];
}

/** Checks this computer's platform, paths, disk, limits and device key, without changing anything. */

import { SourceCacheFolder } from '@reelhost/daemon/cache/source-cache';
import { nearestFolder } from '@reelhost/daemon/fs/private-folder';
import { type CheckResult, fail, pass, skip, warn } from '@reelhost/daemon/host/host-check';
import { diskSpace } from '@reelhost/daemon/platform/disk-space';
import { systemCallProblem } from '@reelhost/daemon/syscalls/libc';
import { shellWord } from '@reelhost/protocol/internal';
import { COMMAND_FILE } from '../command-file.js';
import type { UpConfig } from '../config/config.js';
import type { HostPaths } from '../config/paths.js';
import { type Fields, fieldsOf } from '../core/json-fields.js';
import { CommandError } from '../exit-codes.js';
import { readDeviceKey } from '../host/device-key.js';
import { formatBytes } from '../terminal/amounts.js';
import { askProgram, UNANSWERED } from '../up/plan/part-check.js';
import { sqliteVersion } from '../version.js';

const LOW_DISK_BYTES = 5 * 1024 ** 3;
/** The default of the broker's limit `host_reserve_bytes`: below it a running broker takes no new work. */
const NO_DISK_BYTES = 256 * 1024 ** 2;

/** The minimum limit on open files. The broker allows 512 connections by default, and needs files besides. */
const NEEDED_FILES = 1_024;
/** The minimum limit on processes. It counts threads, and an encoder starts one or two for each core. */
const NEEDED_PROCESSES = 512;

/** Checks the operating system. Windows is not supported, and macOS is tested only in simulation. */
export function checkPlatform(): CheckResult {
  const found = `${process.platform} ${process.arch}, node ${process.versions.node}`;
  if (process.platform === 'win32')
    return fail('platform', `${found} is not supported`, 'use Linux, or WSL 2, which is untested');
  if (process.platform === 'darwin') {
    const hint = 'see "macOS" in docs/guides/run-a-host.md';
    return warn('platform', `${found}: reelhost is untested on a real Mac`, hint);
  }
  return pass('platform', found);
}

/** Checks that koffi can be loaded. Returns no result if it can. */
export function checkSystemCalls(): CheckResult[] {
  const problem = systemCallProblem();
  if (problem === undefined) return [];
  const effects =
    "a replaced file becomes private, a watch can miss a stalled upload, a sandbox cannot lock a database, and a shared socket's users see each other's jobs";
  const hint = "install reelhost again on this host, without npm's --omit=optional";
  return [warn('system_calls', `${problem}, so ${effects}`, hint)];
}

/**
 * Asks the broker program whether it could start here. The broker checks the journal's SQLite module, the state
 * directory and the socket in this order, so the checks after a failed one are skipped.
 */
export async function checkBroker({ stateDir, socket }: HostPaths): Promise<CheckResult[]> {
  const args = [COMMAND_FILE, 'broker', '--state-dir', stateDir, '--socket', socket];
  const refusal = await askProgram({ file: process.execPath, args, env: process.env });
  const checks = [
    { code: 'journal', causes: /^native_module$/, pass: () => pass('journal', `better-sqlite3 ${sqliteVersion()}`) },
    { code: 'state_dir', causes: /state_dir$|^E/, pass: () => checkDisk(stateDir) },
    { code: 'socket', causes: /./, pass: () => pass('socket', socket) },
  ];
  if (refusal?.code === UNANSWERED) return checks.map(({ code }) => skip(code, `the broker was ${refusal.reason}`));
  // If the broker program cannot even be loaded, its error has no code and matches no check. Fail the first check then.
  const first = refusal === null ? checks.length : checks.findIndex(({ causes }) => causes.test(refusal.code));
  const failed = Math.max(0, first);
  return Promise.all(
    checks.map((check, at) => {
      if (at < failed || refusal === null) return check.pass();
      return at === failed
        ? fail(check.code, refusal.reason, null)
        : skip(check.code, 'not checked until the failure above is fixed');
    }),
  );
}

async function checkDisk(stateDir: string): Promise<CheckResult> {
  const { freeBytes } = await diskSpace(nearestFolder(stateDir));
  const cachedBytes = new SourceCacheFolder(stateDir).bytesOnStateDisk();
  const cached = cachedBytes === 0 ? '' : `, and ${formatBytes(cachedBytes)} in the source cache`;
  const found = `${stateDir}, ${formatBytes(freeBytes)} free${cached}`;
  const usableBytes = freeBytes + cachedBytes;
  const hint = 'free some space: a job needs room for its media';
  if (usableBytes < NO_DISK_BYTES) return fail('state_dir', found, hint);
  return usableBytes < LOW_DISK_BYTES ? warn('state_dir', found, hint) : pass('state_dir', found);
}

/**
 * Checks the limits on open files and processes. It reads this process's soft limits instead of the shell's, because
 * Node raises the one on open files at its start, and its children inherit that.
 */
export function checkLimits(): CheckResult {
  const { userLimits } = process.report.getReport() as { userLimits?: Fields };
  const limitOf = (name: string): unknown => fieldsOf(fieldsOf(userLimits)[name])['soft'] ?? 'unlimited';
  const [files, processes] = [limitOf('open_files'), limitOf('max_user_processes')];
  const found = `${files} open files, ${processes} processes`;
  const isLow = Number(files) < NEEDED_FILES || Number(processes) < NEEDED_PROCESSES;
  const hint = `allow at least ${NEEDED_FILES} open files and ${NEEDED_PROCESSES} processes: /etc/security/limits.conf`;
  return isLow ? warn('limits', found, hint) : pass('limits', found);
}

/** Shows the device's id and public key. The `config` check covers whether the bridge can use the key file. */
export async function checkDevice(bridge: UpConfig['bridge']): Promise<CheckResult> {
  if (bridge?.device_key === undefined) return skip('device_key', 'the configuration names no device key');
  try {
    const { publicKey } = readDeviceKey(bridge.device_key);
    return pass('device_key', `device ${bridge.device_id}, public key ${publicKey}`);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return fail('device_key', error.message, `create one: reelhost device init --out ${shellWord(bridge.device_key)}`);
  }
}

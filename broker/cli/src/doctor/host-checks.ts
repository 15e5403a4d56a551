/** Checks of this computer: platform, places, disk, identity. They change nothing. */

import { type CheckResult, fail, pass, skip, warn } from '@reelhost/daemon/host-check';
import { diskSpace, SourceCacheFolder } from '@reelhost/daemon/internal';
import { nearestFolder } from '@reelhost/daemon/private-folder';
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

/** The broker has 512 connections by default, besides its files and those of an executor. */
const NEEDED_FILES = 1_024;
/** An encoder starts a thread or two for each core. */
const NEEDED_PROCESSES = 512;

/** Windows is not supported, and macOS was only simulated. */
export function checkPlatform(): CheckResult {
  const found = `${process.platform} ${process.arch}, node ${process.versions.node}`;
  if (process.platform === 'win32')
    return fail('platform', `${found} is not supported`, 'use Linux, or WSL 2, which is untested');
  if (process.platform === 'darwin') {
    const cure = 'see "macOS" in docs/guides/run-a-host.md';
    return warn('platform', `${found}: reelhost is untested on a real Mac`, cure);
  }
  return pass('platform', found);
}

/**
 * Asks the broker program whether it could start here. It applies its rules in this order, so a failure hides the rest.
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
  // A program that cannot even be loaded has no code.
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
  const roomBytes = freeBytes + cachedBytes;
  const cure = 'free some space: a job needs room for its media';
  if (roomBytes < NO_DISK_BYTES) return fail('state_dir', found, cure);
  return roomBytes < LOW_DISK_BYTES ? warn('state_dir', found, cure) : pass('state_dir', found);
}

/** Node raises its soft limits itself, and what it starts inherits them. */
export function checkLimits(): CheckResult {
  const { userLimits } = process.report.getReport() as { userLimits?: Fields };
  const limitOf = (name: string): unknown => fieldsOf(fieldsOf(userLimits)[name])['soft'] ?? 'unlimited';
  const [files, processes] = [limitOf('open_files'), limitOf('max_user_processes')];
  const found = `${files} open files, ${processes} processes`;
  const isLow = Number(files) < NEEDED_FILES || Number(processes) < NEEDED_PROCESSES;
  const cure = `allow at least ${NEEDED_FILES} open files and ${NEEDED_PROCESSES} processes: /etc/security/limits.conf`;
  return isLow ? warn('limits', found, cure) : pass('limits', found);
}

/** Shows the device as the gateway must know it. The bridge decides whether the key file is usable: see `config`. */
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

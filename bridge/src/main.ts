/**
 * Runs the bridge's process: reads the arguments, locks the state directory and chooses the exit code. The bridge opens
 * no port. The only program that it runs is the owner's command to unload a model.
 *
 * Exit codes: 0 done, 2 usage, 5 already running, 75 shutdown cut short (by a second signal, or because the journal
 * cannot be written), 78 configuration.
 */
import { join } from 'node:path';
import { LifeLock, LockedError } from '@reelhost/daemon/fs/life-lock';
import { checkStateFolder, takeStateFolder } from '@reelhost/daemon/fs/private-folder';
import type { CheckResult } from '@reelhost/daemon/host/host-check';
import { eventLog } from '@reelhost/daemon/log/bounded-log';
import { exitOnCrash } from '@reelhost/daemon/log/daemon-log';
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { tryNativeModule } from '@reelhost/daemon/process/native-module';
import { Refusal } from '@reelhost/daemon/process/refusal';
import Database from 'better-sqlite3';
import { serve } from './compose.js';
import { ConfigError } from './config-error.js';
import { checkUpgrade } from './link/upgrade-check.js';
import { checkModelServer } from './model/model-check.js';
import { type BridgeOptions, definitionOf, readOptions } from './options.js';

/** Runs the daemon with arguments as after `reelhost bridge`. Resolves with the exit code once it has ended. */
export async function run(argv: string[]): Promise<number> {
  try {
    if (process.platform === 'win32')
      throw new ConfigError('Windows is not supported; use Linux, or WSL 2, which is untested');
    const options = readOptions(argv);
    if (typeof options === 'number') return options;
    tryNativeModule((path) => new Database(path));
    takeStateDir(options);
    if (options.check) return ExitCode.done;
    const unlock = lockStateDir(
      options.stateDir,
      (error) => process.exit(refuseSecondBridge(error)),
      options.definition.files.stem,
    );
    const endCrashWatch = exitOnCrash('bridge');
    try {
      return await serve(options);
    } finally {
      endCrashWatch();
      unlock();
    }
  } catch (error) {
    if (error instanceof LockedError) return refuseSecondBridge(error);
    if (!(error instanceof ConfigError || error instanceof Refusal)) throw error;
    eventLog('bridge', 'error')('error', 'config.invalid', { reason: error.message });
    return ExitCode.badConfig;
  }
}

/**
 * Runs the checks of `reelhost doctor` for the protocol that `argv` selects. If `argv` is empty, no connection is
 * opened.
 */
export async function checkUpstream(argv: readonly string[], skewMs: number | null): Promise<CheckResult[]> {
  const dial = (): BridgeOptions['dial'] => {
    const options = readOptions(argv);
    if (typeof options === 'number') throw new ConfigError('the arguments of the bridge are wrong');
    return options.dial;
  };
  const upgrade = argv.length === 0 ? [] : await checkUpgrade(dial);
  return [...(await definitionOf(argv).check({ skewMs, dial })), ...upgrade];
}

/** For `reelhost doctor`: asks the model server of these arguments for its models. It does not dial the gateway. */
export async function checkModel(argv: readonly string[]): Promise<CheckResult[]> {
  const options = readOptions(argv);
  return typeof options === 'number' || options.model === undefined ? [] : [await checkModelServer(options.model)];
}

function refuseSecondBridge({ message, pid }: LockedError): number {
  const reason = `${message}; stop that bridge first, or name another --state-dir`;
  eventLog('bridge', 'error')('error', 'already.running', { reason, ...(pid === null ? {} : { pid }) });
  return ExitCode.alreadyRunning;
}

/** @throws ConfigError if the directory cannot be made private to this user */
function takeStateDir({ stateDir, check }: BridgeOptions): void {
  try {
    if (check) checkStateFolder(stateDir);
    else takeStateFolder(stateDir);
  } catch (error) {
    throw new ConfigError(`--state-dir: ${stateDir} cannot be used: ${(error as Error).message}`, error);
  }
}

const POLL_MS = 1_000;

/**
 * Ensures that one bridge runs per protocol and state directory, and returns a function that releases the lock. A
 * second bridge could start if the lock file were removed, so the file is polled and locked anew if needed. If another
 * bridge locks it first, `onLost` must end this process at once, because both would use one journal.
 * @throws LockedError
 */
export function lockStateDir(stateDir: string, onLost: (error: LockedError) => void, stem = 'bridge'): () => void {
  const lock = LifeLock.take(
    join(stateDir, `${stem}.lock`),
    (path) => new Database(path, { timeout: 0, fileMustExist: true }),
  );
  const poll = setInterval(() => {
    try {
      lock.restore();
    } catch (error) {
      // Ignore other errors, because a missing directory may come back.
      if (error instanceof LockedError) onLost(error);
    }
  }, POLL_MS);
  poll.unref();
  return () => {
    clearInterval(poll);
    lock.release();
  };
}

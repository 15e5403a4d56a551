/**
 * Starts the broker's process: reads its arguments, takes its locks and chooses its exit code. The broker runs until
 * SIGTERM, SIGINT or SIGHUP.
 *
 * Exit codes: 0 stopped, 1 unexpected, 2 usage, 5 already running, 75 try again (no space, no permission), 78 bad
 * configuration.
 */
import { existsSync, realpathSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { reclaimSocket } from '@reelhost/daemon/fs/borrowed-socket';
import { type LifeLock, LockedError } from '@reelhost/daemon/fs/life-lock';
import { checkStateFolder, takeStateFolder } from '@reelhost/daemon/fs/private-folder';
import { boundedLog } from '@reelhost/daemon/log/bounded-log';
import { createLog, exitOnCrash, type Logger } from '@reelhost/daemon/log/daemon-log';
import { ExitCode } from '@reelhost/daemon/process/exit-codes';
import { tryNativeModule } from '@reelhost/daemon/process/native-module';
import { Refusal } from '@reelhost/daemon/process/refusal';
import { onStopSignal } from '@reelhost/daemon/process/stop-signals';
import { InvalidSocketPath, resolveSocket, type SocketPlace, socketFolderFault } from '@reelhost/protocol';
import { fileErrorMessage, fullDiskCode } from '@reelhost/protocol/internal';
import SQLite from 'better-sqlite3';
import { serveLocked } from './compose.js';
import { type BrokerOptions, parseOptions } from './options.js';
import { prepareSocketDirectory } from './socket/server.js';
import { lockOverBorrowers, registerBorrower } from './state/borrowers.js';
import { takeLock } from './state/locks.js';

/**
 * Runs the broker, and resolves with its exit code. `parentGone` resolves if the supervising process dies. That
 * process's executors then stop too, and the broker exits once they have reported how their running jobs ended.
 */
export async function run(argv: string[], parentGone = new Promise<void>(() => undefined)): Promise<number> {
  const options = parseOptions(argv);
  if (typeof options === 'number') return options;
  const log = boundedLog(createLog('broker', options.logLevel));
  if (process.platform === 'win32') {
    log.fatal({
      event: 'broker.refused',
      code: 'unsupported_platform',
      reason: 'Windows is not supported; use Linux, or WSL 2, which is untested',
    });
    return ExitCode.badConfig;
  }
  try {
    return await serve(options, log, parentGone);
  } catch (error) {
    const { code, exit, advice } = problemOf(error);
    log.fatal({ event: 'broker.refused', code, reason: fileErrorMessage(error) + advice });
    return exit;
  }
}

/** Maps file error codes to an exit code, which says whether a retry may help, and to advice for the user. */
const FILE_ERRORS: readonly (readonly [codes: readonly string[], exit: number, advice: string])[] = [
  [['ENOTDIR', 'EEXIST'], ExitCode.badConfig, 'the path is a file, not a folder; choose another'],
  [['ENOENT'], ExitCode.badConfig, 'choose another path (--state-dir, --socket)'],
  [
    ['EACCES', 'EPERM'],
    ExitCode.tryAgain,
    'give this user write access, or choose other paths (--state-dir, --socket)',
  ],
  [['EROFS'], ExitCode.tryAgain, 'the location is read-only; choose other paths (--state-dir, --socket)'],
  [['ENOSPC', 'EDQUOT', 'SQLITE_FULL'], ExitCode.tryAgain, 'free some space'],
  [['SQLITE_CANTOPEN', 'SQLITE_READONLY'], ExitCode.tryAgain, 'let this user write all files in the state directory'],
];

function problemOf(error: unknown): { readonly code: string; readonly exit: number; readonly advice: string } {
  const { alreadyRunning, badConfig, unexpected } = ExitCode;
  const problem = (code: string, exit: number = badConfig, advice = '') => ({ code, exit, advice });
  if (error instanceof LockedError) {
    const advice = '; stop that broker first, or name another --socket and another --state-dir';
    return problem('already_running', alreadyRunning, advice);
  }
  if (error instanceof Refusal || error instanceof InvalidSocketPath) {
    return problem(error.code, error.code === 'socket_path_in_use' ? alreadyRunning : badConfig);
  }
  const code = fullDiskCode(error) ?? (error as NodeJS.ErrnoException).code ?? 'unexpected';
  const [, exit, advice] = FILE_ERRORS.find(([codes]) => codes.includes(code)) ?? [[], unexpected, ''];
  return { code, exit, advice: advice === '' ? '' : `: ${advice}` };
}

async function serve(options: BrokerOptions, log: Logger, parentGone: Promise<void>): Promise<number> {
  tryNativeModule((path) => new SQLite(path));
  if (options.check) return checkPaths(options);
  const socketLocation = resolveSocket(options.socket, process.env);
  const stateDirectory = takeStateFolder(options.stateDir);
  prepareSocketDirectory(socketLocation);
  refuseSocketInState(socketLocation, stateDirectory);
  const stopRequested = stopSignal();
  const endCrashWatch = exitOnCrash('broker');
  if (options.borrow) registerBorrower(stateDirectory);
  const lock = (): LifeLock[] => takeLocks(stateDirectory, socketLocation.path);
  const locks = options.borrow ? lock() : await lockOverBorrowers(stateDirectory, lock);
  try {
    return await serveLocked(options, log, socketLocation, stateDirectory, locks, { stopRequested, parentGone });
  } finally {
    for (const lock of locks) lock.release();
    endCrashWatch();
  }
}

/** Validates the state directory and the socket's folder as a start would, without creating anything. */
function checkPaths({ stateDir, socket }: BrokerOptions): number {
  checkStateFolder(stateDir);
  const folder = dirname(resolveSocket(socket, process.env).path);
  const fault = existsSync(folder) ? socketFolderFault(folder) : null;
  if (fault !== null) throw new Refusal('unsafe_socket_directory', fault);
  return ExitCode.done;
}

/** Refuses a socket inside the state directory, so that removing one of the two folders does not remove the other. */
function refuseSocketInState(socketLocation: SocketPlace, stateDirectory: string): void {
  const directory = realpathSync(dirname(socketLocation.path));
  if (directory === stateDirectory || directory.startsWith(stateDirectory + sep)) {
    const fault = `the socket ${socketLocation.path} must be outside the state directory ${stateDirectory}`;
    throw new Refusal('invalid_socket_path', fault);
  }
}

/**
 * Locks the state directory, and then the socket path. The order matters, because locking the path also takes it from a
 * running host that listens there without a lock. That host must keep its socket if the first lock fails.
 */
function takeLocks(stateDirectory: string, socketPath: string): LifeLock[] {
  const stateLock = takeLock(join(stateDirectory, 'broker.lock'));
  try {
    reclaimSocket(socketPath);
    return [takeLock(`${socketPath}.lock`), stateLock];
  } catch (error) {
    stateLock.release();
    throw error;
  }
}

/** Resolves with the first signal; a second one ends the process at once. */
function stopSignal(): Promise<string> {
  return new Promise((resolve) => {
    let isStopping = false;
    onStopSignal((signal) => {
      if (isStopping) process.exit(1);
      isStopping = true;
      resolve(signal);
    });
  });
}

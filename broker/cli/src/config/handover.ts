/**
 * Turns this process into a daemon (docs/adr/0005) by importing the daemon's module and awaiting it. The daemon reads
 * its own flags and prints its own help. Modules are imported on use, so other commands start faster.
 */
import { dirname, join } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { type CheckResult, skip } from '@reelhost/daemon/host/host-check';
import { lacksNativeModule, NativeModuleError } from '@reelhost/daemon/process/native-module';
import { ORPHANED_STOP_MS, SHARED_FLAG } from '@reelhost/daemon/tasks/task-process';
import { CommandError, ExitCode } from '../exit-codes.js';
import { parentGone, watchParentPipe } from './parent-pipe.js';

/** The module of a daemon. `run` resolves with the exit code. */
interface DaemonModule {
  run(argv: string[], parentGone?: Promise<void>): Promise<number>;
}

/**
 * The environment variable that tells a child of `up` to change its working directory to `/`, because that of `up` may
 * be deleted. The child still starts in the working directory of `up`, so that Node and the dynamic loader can resolve
 * relative paths in variables such as NODE_OPTIONS and LD_LIBRARY_PATH.
 */
export const LEAVE_FOLDER_VARIABLE = 'REELHOST_LEAVE_FOLDER';

/** The built-in executors by name. */
const EXECUTORS: Readonly<Record<string, () => Promise<unknown>>> = {
  ffmpeg: () => import('@reelhost/executor-ffmpeg/main'),
  remotion: () => import('@reelhost/executor-remotion/main'),
  benchmark: () => import('@reelhost/executor-benchmark/main'),
};

/** Names that `reelhost executor NAME` knows. */
export const EXECUTOR_NAMES: readonly string[] = Object.keys(EXECUTORS);

/**
 * Runs the built-in executors' checks of this machine. The Remotion check starts containers, so it runs only if
 * `remotion` gives the environment and arguments of a configured Remotion executor.
 */
export async function checkExecutors(
  env: NodeJS.ProcessEnv,
  remotion?: { readonly env: NodeJS.ProcessEnv; readonly args: readonly string[] },
  ffmpegArgs: readonly string[] = [],
): Promise<CheckResult[]> {
  const checks = [
    import('@reelhost/executor-ffmpeg/host-checks').then(({ checkHost }) => checkHost(env, ffmpegArgs)),
    remotion === undefined
      ? [skip('containers', 'the configuration names no Remotion executor')]
      : import('@reelhost/executor-remotion/main').then(({ checkHost }) => checkHost(remotion.env, remotion.args)),
  ];
  return (await Promise.all(checks)).flat();
}

/** Runs the broker in this process. */
export async function runBroker(argv: string[]): Promise<number> {
  return become('broker', () => import('@reelhost/broker/main'), await withStateDir(argv));
}

/** Runs the bridge in this process. */
export async function runBridge(argv: string[]): Promise<number> {
  return become('bridge', () => import('@reelhost/bridge/main'), await withStateDir(argv));
}

/** Runs the gateway in this process. By default, its state is in the subfolder `gateway` of the state directory. */
export async function runGateway(argv: string[]): Promise<number> {
  return become('gateway', () => import('@reelhost/gateway/main'), await withStateDir(argv, 'gateway'));
}

/** Runs the named built-in executor in this process. @throws CommandError usage for an unknown name */
export function runExecutor(name: string, argv: string[]): Promise<number> {
  // The command executor is not in `EXECUTORS`, because a `[[task]]` starts it, never an `[[executor]]`.
  if (name === 'command') return become('executor command', () => import('@reelhost/executor-command/main'), argv);
  const load = Object.hasOwn(EXECUTORS, name) ? EXECUTORS[name] : undefined;
  if (load === undefined) {
    throw new CommandError(
      ExitCode.usage,
      `there is no executor "${name}"; known: ${EXECUTOR_NAMES.join(', ')}, command. An executor of your own needs no command: start it, and it connects to the broker's socket`,
    );
  }
  return become(`executor ${name}`, load, argv);
}

/** Adds `--state-dir` with `folder` inside the default state directory, unless the command line has that flag. */
async function withStateDir(argv: string[], folder = '.'): Promise<string[]> {
  if (argv.some((word) => word === '--state-dir' || word.startsWith('--state-dir='))) return argv;
  const { defaultStateDir } = await import('./paths.js');
  return ['--state-dir', join(defaultStateDir(), folder), ...argv];
}

async function become(what: string, load: () => Promise<unknown>, argv: string[]): Promise<number> {
  if (process.platform === 'win32') {
    throw new CommandError(
      ExitCode.badConfig,
      `reelhost ${what} does not run on Windows; use Linux, or WSL 2, which is untested`,
    );
  }
  if (process.env[LEAVE_FOLDER_VARIABLE] === '1') process.chdir('/');
  const { socketInHome } = await import('./paths.js');
  const socket = socketInHome();
  if (socket !== undefined) {
    process.env['TAY_SOCKET_PATH'] = socket;
    makePrivateFolder(dirname(socket));
  }
  process.title = `reelhost ${what}`;
  // If `up` dies, a daemon stops as on SIGTERM. The broker is the exception: it decides itself when to stop, because it
  // must outlast the executors to record their last reports.
  const orphaned = what === 'broker' ? parentGone() : undefined;
  if (orphaned === undefined) watchParentPipe(argv[0] === SHARED_FLAG ? ORPHANED_STOP_MS : undefined);
  const daemon = (await load().catch(explain)) as Partial<DaemonModule>;
  if (typeof daemon.run !== 'function') throw new Error(`the module of reelhost ${what} exports no run()`);
  const code = await daemon.run(argv, orphaned);
  // Exit explicitly, so that a handle which a library has left open cannot keep the process alive.
  return process.exit(code);
}

function explain(error: unknown): never {
  if (!lacksNativeModule(error)) throw error;
  throw new CommandError(ExitCode.badConfig, new NativeModuleError(error).message, { cause: error });
}

/** Hands `reelhost runtime` to the Remotion executor. */
export async function runRuntime(argv: string[]): Promise<number> {
  const { runRuntime: run } = await import('@reelhost/executor-remotion/main');
  return run(argv);
}

/** Hands `reelhost conformance` to the conformance suite. */
export async function runConformance(argv: string[]): Promise<number> {
  const { run } = await import('@reelhost/conformance/main');
  return run(argv);
}

/** Hands `reelhost argv check` to the validator of the ffmpeg executor. */
export async function runArgvCheck(argv: string[]): Promise<number> {
  const { runArgvCheck: check } = await import('@reelhost/executor-ffmpeg/argv-check');
  return check(argv);
}

/**
 * Runs the guard of the built-in executors, whose cleanup needs JavaScript because it also removes containers. The
 * guard is a process in its own Unix session. It reads from its standard input which process groups have started and
 * ended, and kills those that remain when that input ends. If the guard cannot be started, programs run without it. A
 * handler's `context.run` uses shell-guard.ts instead.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { guardEnvironment } from './own-process.js';

/**
 * The guard's program, which reads the lines `+GROUP MARKER` and `-GROUP`. It is a string, so that it also works in a
 * bundle. It ignores SIGUSR1, which would open Node's debugger to every local user.
 */
const PROGRAM = `
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1']) process.on(signal, () => {});
const [url, ...args] = process.argv.slice(1);
const sweeper = url && import(url).catch(() => {});
const groups = new Map();
let rest = '';
process.stdin.on('error', () => {}).on('data', (chunk) => {
  const lines = (rest + chunk).split('\\n');
  rest = lines.pop();
  for (const [id, marker] of lines.map((line) => line.split(' '))) {
    id > 1 ? groups.set(+id, marker) : groups.delete(-id);
    if (sweeper) sweeper.then((module) => module?.onGroupChange?.(Math.abs(id), marker)).catch(() => {});
  }
}).on('close', async () => {
  const sweep = (await sweeper)?.sweep;
  if (sweep) return sweep(groups, ...args);
  for (const group of groups.keys()) try { process.kill(-group, 'SIGKILL'); } catch {}
});`;

/** The handle to a guard, which is notified of the start and the end of each program. */
export interface ProgramGuard {
  /** Starts the guard unless it is running. Resolves when it runs or has failed to start. */
  start(): Promise<void>;
  watch(leader: number, marker: string): void;
  release(leader: number): void;
  /** Stops the guard permanently, which kills the groups that it still watches. Resolves when the guard has exited. */
  stop(): Promise<void>;
  readonly alive: boolean;
}

/**
 * Creates a guard, which kills the watched process groups when this process ends.
 * @param sweeper URL and arguments of a module whose `sweep(markersByGroup, ...args)` does the killing instead. Its
 * optional `onGroupChange(leader, marker)` is called for each `watch`, and without a marker for each `release`.
 */
export function createProgramGuard(...sweeper: readonly string[]): ProgramGuard {
  const watched = new Map<number, string>();
  let child: ChildProcess | undefined;
  let isStopped = false;

  async function start(): Promise<void> {
    if (child !== undefined || isStopped) return;
    const argv = ['--max-old-space-size=16', '-e', PROGRAM, ...sweeper];
    const started = spawn(process.execPath, argv, {
      cwd: '/',
      env: guardEnvironment(),
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
    });
    started.on('error', () => undefined).unref();
    if (started.pid === undefined) return;
    child = started;
    (started.stdin as Socket).on('error', () => undefined).unref?.();
    started.once('exit', (_code, signal) => {
      child = undefined;
      // Restart only a guard that a signal has killed. A guard that failed by itself would fail again, in a loop.
      if (signal !== null && watched.size > 0) start().catch(() => undefined);
    });
    for (const [leader, marker] of watched) watch(leader, marker);
  }

  function watch(leader: number, marker: string): void {
    watched.set(leader, marker);
    child?.stdin?.write(`+${leader} ${marker}\n`);
  }

  return {
    start,
    watch,
    release(leader: number): void {
      if (watched.delete(leader)) child?.stdin?.write(`-${leader}\n`);
    },
    async stop(): Promise<void> {
      isStopped = true;
      if (child === undefined) return;
      child.ref();
      child.stdin?.end();
      await once(child, 'exit');
    },
    get alive(): boolean {
      return child !== undefined;
    },
  };
}

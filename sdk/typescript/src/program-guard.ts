/**
 * Ends the programs of jobs when this process is killed. It cannot do so itself then, and another executor may already
 * run the same jobs again.
 *
 * The guard is a small process in a session of its own. It learns of each process group through its standard input, and
 * kills the groups that are left when that input ends. If this process has died, it first kills all that carries the
 * marker of one of its programs. Programs run without it if it cannot be started.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { guardEnvironment } from './own-process.js';
import { SWEEP_LOOKS, SWEEP_PAUSE_MS } from './program-sweep.js';

const LINGER_MS = 1_000;

/**
 * Reads lines: `+GROUP MARKER`, `-GROUP`, and `stop` before an orderly end.
 * It stands here as text, with its own copy of program-sweep.ts, so that it also works in a bundle.
 */
const PROGRAM = `
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {});
const [url, ...args] = process.argv.slice(1);
const sweeper = url && import(url).catch(() => {});
const groups = new Map();
let rest = '';
let isStopped = false;
process.stdin.on('error', () => {}).on('data', (chunk) => {
  const lines = (rest + chunk).split('\\n');
  rest = lines.pop();
  isStopped ||= lines.includes('stop');
  for (const [id, marker] of lines.map((line) => line.split(' '))) id > 1 ? groups.set(+id, marker) : groups.delete(-id);
}).on('close', async () => {
  const sweep = (await sweeper)?.sweep;
  if (sweep) return sweep(groups, ...args);
  const fs = require('node:fs');
  const read = (pid, file) => { try { return fs.readFileSync('/proc/' + pid + '/' + file, 'latin1'); } catch { return ''; } };
  const needle = 'REELHOST_OWNER=' + process.env.REELHOST_OWNER + 'p';
  const isProcOurs = parseInt(read('self', 'stat')) === process.pid;
  for (let look = 0, dying = []; !isStopped && isProcOurs && look < ${SWEEP_LOOKS}; look += 1) {
    const found = fs.readdirSync('/proc').filter((pid) => pid > 1 && read(pid, 'environ').includes(needle));
    for (const pid of found) try { process.kill(+pid, 'SIGKILL'); } catch {}
    dying = [...new Set([...dying, ...found])].filter((pid) => /^State:.[^ZX]/m.test(read(pid, 'status')));
    if (found.length + dying.length === 0) break;
    await new Promise((resolve) => setTimeout(resolve, ${SWEEP_PAUSE_MS}));
  }
  for (const group of groups.keys()) try { process.kill(-group, 'SIGKILL'); } catch {}
});`;

/** Gets the start and the end of each program. */
export interface ProgramGuard {
  /** Starts it if it does not run; resolves when it runs or has failed to start. */
  start(): Promise<void>;
  watch(leader: number, marker: string): void;
  release(leader: number): void;
  /** Lets it end for good: it kills whatever is still listed. Resolves when it is gone. */
  stop(): Promise<void>;
  readonly alive: boolean;
}

/** @param sweeper URL and arguments of a module whose `sweep(markersByGroup, ...args)` does the killing instead */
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
    (started.stdin as Socket).on('error', () => undefined).unref();
    started.once('exit', (_code, signal) => {
      child = undefined;
      // One that failed by itself would fail again, in a loop.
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
      child.stdin?.end('stop\n');
      await once(child, 'exit');
    },
    get alive(): boolean {
      return child !== undefined;
    },
  };
}

let shared: ProgramGuard | undefined;
let running = 0;
let idle: NodeJS.Timeout | undefined;

/**
 * Calls `launch`, which spawns the leader of a process group, and guards that group. The shared guard starts first, so
 * only a kill between the spawn and one write to a pipe leaves a program without a marker running.
 */
export function guardGroup(launch: () => ChildProcess): ChildProcess {
  shared ??= createProgramGuard();
  shared.start().catch(() => undefined);
  try {
    const child = launch();
    if (child.pid !== undefined) {
      shared.watch(child.pid, '');
      running += 1;
    }
    return child;
  } finally {
    stopWhenIdle();
  }
}

/** The group has ended. The shared guard ends a moment after the last one. */
export function releaseGroup(group: number): void {
  shared?.release(group);
  running -= 1;
  stopWhenIdle();
}

function stopWhenIdle(): void {
  clearTimeout(idle);
  if (running > 0) return;
  idle = setTimeout(() => {
    void shared?.stop();
    shared = undefined;
  }, LINGER_MS).unref();
}

/**
 * Suspends a process tree without losing data in a pipe between its processes. SIGSTOP interrupts a blocked write, and
 * Python then drops the unwritten rest if PYTHONUNBUFFERED is set, as a job's owner may do. This file calls such a
 * Python process a writer if another process of the tree reads its output, and avoids sending it SIGSTOP.
 *
 * All other processes are stopped first. Each writer then blocks on its full pipe, or is stopped after BLOCK_WITHIN_MS,
 * and the tree counts as suspended. A blocked writer is stopped later if its write returns or it uses the CPU. So a
 * writer can still lose data if it is slow, has busy threads, or handles SIGCHLD.
 *
 * Only /proc is read, and no link in it is followed, because its target may lie on a hung mount.
 */

import { constants, lstatSync, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';
import { processesWithVariable } from '@reelhost/daemon/platform/environments';
import { readProcStat } from '@reelhost/daemon/platform/proc-file';
import { holdTree, livingMembers, type ProcessTree } from './process-tree.js';

const BLOCK_WITHIN_MS = 1_000;
/** Extra time for a writer to block on its pipe after another writer, which may be its reader, has been stopped. */
const EXTRA_MS = 250;
const SETTLE_POLL_MS = 50;
const WATCH_POLL_MS = 250;
/**
 * A blocked writer counts as idle if it uses at most this many CPU ticks of 10 ms within IDLE_WINDOW_MS. A few ticks
 * are allowed, because a timer thread such as tqdm's wakes briefly.
 */
const IDLE_TICKS = 2;
const IDLE_WINDOW_MS = 10_000;

interface Activity {
  readonly isBlocked: boolean;
  readonly isRunnable: boolean;
  readonly ticks: number;
  readonly children: string;
}

interface Writer {
  readonly pid: number;
  readonly readers: readonly number[];
  earlier: Activity;
}

/**
 * Suspends the tree, and calls `onSuspended` with the names of the processes that could not be stopped (see
 * {@link holdTree}). If the tree has no unbuffered Python that writes to a pipe, that call is synchronous.
 * @returns a function that stops polling the writers. Call it before the tree is resumed.
 */
export function suspendTree(tree: ProcessTree, onSuspended: (running: string[]) => void): () => void {
  let writers = findWriters(tree);
  let deadline = performance.now() + BLOCK_WITHIN_MS;
  let running: string[] = [];
  let timer: NodeJS.Timeout | undefined;

  function stopOthersAnd(stopped: readonly Writer[]): void {
    writers = writers.filter((writer) => !stopped.includes(writer));
    running = holdTree(tree, new Set(writers.map(({ pid }) => pid)));
  }

  function settle(): void {
    if (tree.isTerminating === true) return;
    const active = writers.filter(isActive);
    for (const writer of writers) writer.earlier = activityOf(writer.pid);
    const isLate = performance.now() >= deadline;
    // Keep waiting while a reader is runnable: it has not acted on its SIGSTOP yet, and may still wake its writer.
    const mayRead = writers.some(({ readers }) => readers.some((pid) => activityOf(pid).isRunnable));
    if (active.length === 0 && (isLate || !mayRead)) {
      // Stop the other processes once more, because a writer may have started a new one meanwhile.
      stopOthersAnd([]);
      onSuspended(running);
      watch(performance.now());
      return;
    }
    if (isLate) {
      stopOthersAnd(firstToStop(active));
      deadline = performance.now() + EXTRA_MS;
    }
    timer = setTimeout(settle, writers.length === 0 ? 0 : SETTLE_POLL_MS);
  }

  function watch(windowStart: number): void {
    if (tree.isTerminating === true || writers.length === 0) return;
    const isWindowOver = performance.now() - windowStart >= IDLE_WINDOW_MS;
    for (const writer of writers) {
      const now = activityOf(writer.pid);
      const { ticks, children } = writer.earlier;
      if (!now.isBlocked || now.ticks - ticks > IDLE_TICKS || now.children !== children) stopOthersAnd([writer]);
      if (isWindowOver) writer.earlier = now;
    }
    timer = setTimeout(watch, WATCH_POLL_MS, isWindowOver ? performance.now() : windowStart);
  }

  stopOthersAnd([]);
  if (writers.length === 0) onSuspended(running);
  else timer = setTimeout(settle, SETTLE_POLL_MS);
  return () => clearTimeout(timer);
}

function findWriters(tree: ProcessTree): Writer[] {
  if (process.platform !== 'linux') return [];
  const members = livingMembers(tree);
  const pythons = members.filter((pid) => basename(linkOf(`${pid}/exe`)).startsWith('python'));
  return processesWithVariable('PYTHONUNBUFFERED', '', pythons).flatMap(({ pid, value }) => {
    const pipe = outputPipeOf(pid);
    if (value === '' || value === '0' || pipe === undefined || readProcStat(pid)?.state === 'T') return [];
    const readers = members.filter((other) => other !== pid && reads(other, pipe));
    return readers.length === 0 ? [] : { pid, readers, earlier: activityOf(pid) };
  });
}

/**
 * Returns the link target of a process's standard output if that may be a pipe, which is recognized by a file position
 * of 0. A regular file that is still empty matches too, but that only delays the suspension.
 */
function outputPipeOf(pid: number): string | undefined {
  const target = linkOf(`${pid}/fd/1`);
  const isDevice = target.startsWith('/dev/') && !target.startsWith('/dev/shm/');
  return !isDevice && textOf(`${pid}/fdinfo/1`).startsWith('pos:\t0\n') ? target : undefined;
}

/** Whether a process has the pipe open for reading. The mode of a descriptor's link says how it was opened. */
function reads(pid: number, pipe: string): boolean {
  const isReadOnly = (path: string): boolean => (lstatSync(path).mode & constants.S_IWUSR) === 0;
  return entriesOf(`${pid}/fd`).some((fd) => linkOf(fd) === pipe && inProc(fd, isReadOnly));
}

function isActive({ pid, earlier }: Writer): boolean {
  const now = activityOf(pid);
  return !earlier.isBlocked || !now.isBlocked || now.isRunnable || now.ticks !== earlier.ticks;
}

/**
 * Picks which of the active writers to stop first, because they may keep the others from blocking. It prefers writers
 * whose output no other active writer reads, and among those the ones that are not blocked.
 */
function firstToStop(active: readonly Writer[]): readonly Writer[] {
  const ends = active.filter(({ readers }) => !active.some(({ pid }) => readers.includes(pid)));
  const unblocked = ends.filter(({ earlier }) => !earlier.isBlocked);
  return [unblocked, ends].find((group) => group.length > 0) ?? active;
}

function activityOf(pid: number): Activity {
  const threads = entriesOf(`${pid}/task`);
  return {
    // Match a substring, because newer kernels call this wait channel `anon_pipe_write`.
    isBlocked: threads.some((thread) => textOf(`${thread}/wchan`).includes('pipe_write')),
    isRunnable: threads.some((thread) => readProcStat(thread)?.state === 'R'),
    ticks: readProcStat(pid)?.ticks ?? 0,
    children: threads.map((thread) => textOf(`${thread}/children`)).join(''),
  };
}

function textOf(entry: string): string {
  return inProc(entry, (path) => readFileSync(path, 'latin1')) ?? '';
}

function linkOf(entry: string): string {
  return inProc(entry, (path) => readlinkSync(path)) ?? '';
}

function entriesOf(folder: string): string[] {
  return inProc(folder, (path) => readdirSync(path).map((name) => `${folder}/${name}`)) ?? [];
}

/** Reads an entry of /proc. Returns undefined if the process has ended, or belongs to another user. */
function inProc<T>(entry: string, read: (path: string) => T): T | undefined {
  try {
    return read(`/proc/${entry}`);
  } catch {
    return undefined;
  }
}

/**
 * Ends the components that a killed `up` has left, because they hold the locks. Those of reelhost are already stopping,
 * so they take SIGTERM as the owner's second signal, which ends their jobs at once. An unrelated process that has
 * reused a pid is never touched.
 *
 * 1. A bridge is killed without that signal. As after a crash, its successor resumes the gateway's jobs.
 * 2. The executors and watches are signalled, and then killed. If a bridge was left, and so had jobs, the built-in
 *    executors get no signal and their whole time instead, so that a running op can finish.
 * 3. The broker goes last, to record what the executors report as they stop.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { processMark } from '@reelhost/daemon/platform/processes';
import { SCRIPT_SAVE_MS } from '@reelhost/protocol/internal';
import type { UpLog } from '../../client/state-dir/host-log.js';
import type { UpPartStatus, UpStatus } from '../../client/state-dir/status-file.js';
import { ORPHAN_LIFE_MS } from '../../config/parent-pipe.js';

/** How long a component gets to stop after its signal, in milliseconds. */
const FORCED_STOP_MS = 5_000;
const POLL_MS = 50;
const BRIDGES = ['bridge', 'bencher'];

type LeftPart = UpPartStatus & { readonly pid: number };

export async function endLeftParts(before: UpStatus, log: UpLog): Promise<void> {
  const parts = before.parts.filter(lives);
  if (parts.length === 0) return;
  log('warn', 'up.ends_predecessor', { parts: parts.map(({ name }) => name) });
  const bridges = parts.filter(({ name }) => BRIDGES.includes(name));
  await Promise.all(bridges.map((part) => killAfter(part, 0)));
  const others = parts.filter(({ name }) => name !== 'broker' && !BRIDGES.includes(name));
  const unhurried = others.filter(({ builtIn }) => builtIn === true && bridges.length > 0);
  await Promise.all([
    ...unhurried.map((part) => killAfter(part, ORPHAN_LIFE_MS + saveMsOf(part))),
    hurry(others.filter((part) => !unhurried.includes(part))),
  ]);
  await hurry(parts.filter(({ name }) => name === 'broker'));
}

function lives(part: UpPartStatus): part is LeftPart {
  return part.pid !== null && part.mark !== null && processMark(part.pid) === part.mark;
}

/** The further time that a component's programs have to save their work. */
function saveMsOf({ executor }: UpPartStatus): number {
  return executor?.startsWith('task:') === true ? SCRIPT_SAVE_MS : 0;
}

async function hurry(parts: readonly LeftPart[]): Promise<void> {
  // All tasks share one process, which must get only one signal.
  for (const pid of new Set(parts.filter(lives).map((part) => part.pid))) signal(pid, 'SIGTERM');
  await Promise.all(parts.map((part) => killAfter(part, FORCED_STOP_MS + saveMsOf(part))));
}

/** Waits for a component's end, and kills its process group if that takes longer than `ms`. */
async function killAfter(part: LeftPart, ms: number): Promise<void> {
  const until = Date.now() + ms;
  while (lives(part) && Date.now() < until) await wait(POLL_MS);
  if (lives(part)) signal(-part.pid, 'SIGKILL');
  while (lives(part) && Date.now() < until + FORCED_STOP_MS) await wait(POLL_MS);
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {
    // The process has ended by itself in the meantime.
  }
}

/** Notifies the submitter of jobs that a named pause holds back. */

import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { readNamedPauses } from '@reelhost/daemon/pauses/named-pauses';
import { pausesExecutor } from '@reelhost/daemon/pauses/pause-target';
import { DEFAULT_QUEUE } from '../../core/queue-name.js';
import { printNotice } from '../../terminal/terminal.js';
import { type Broker, inspect } from '../connect/connection.js';
import { describePause } from '../state-dir/named-pauses.js';

/** Names the pauses of the task, of the queue, and of the task's executors if none of them is left to run it. */
export async function printPauseNotices(
  client: Broker,
  { task, queue = DEFAULT_QUEUE }: { readonly task: string; readonly queue?: string | undefined },
): Promise<void> {
  const stateDir = stateDirOf(client.terms);
  const pauses = stateDir === undefined ? [] : readNamedPauses(stateDir);
  if (pauses.length === 0) return;
  // The jobs are already queued, so a failed query must not fail the command.
  const runtimes = (await inspect(client, 'runtimes').catch(() => undefined))?.data ?? [];
  const servers = runtimes.filter(({ tasks }) => Object.hasOwn(tasks, task));
  const paused = servers.every((server) => server.paused) ? servers : [];
  for (const pause of pauses) {
    const { kind, name } = pause;
    const applies =
      kind === 'executor' ? paused.some((each) => pausesExecutor(pause, each.name)) : name === { task, queue }[kind];
    if (applies) printNotice(`new jobs wait: ${describePause(pause)}`);
  }
}

/** Handles `retry` for jobs that have an order or `pass_env` variables. */

import {
  hasCommandOrder,
  orderFile,
  readOrderedCommand,
  readOrderedEnvironment,
} from '@reelhost/daemon/commands/command-order';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import type { BrokerClient } from '@reelhost/sdk';
import { requireStateDir } from '../client/connect/connection.js';
import type { JobEntry } from '../client/jobs/history.js';
import { readUpStatus } from '../client/state-dir/status-file.js';
import { namesOf, ownValues, warnOfOtherValues } from '../submit/job-variables.js';
import { lookUpTask } from '../submit/task-host.js';
import { printNotice } from '../terminal/terminal.js';

/**
 * Replaces the `pass_env` values that are stored with a job by this shell's values, because a wrong API key is a common
 * reason to retry. If a job takes its values from the host instead, this warns when the shell's values differ.
 */
export async function renewValues(client: BrokerClient, jobs: readonly JobEntry[]): Promise<void> {
  const stateDir = requireStateDir(client);
  if (!readUpStatus(stateDir)?.parts.some(({ variables }) => variables !== undefined)) return;
  const notes = new Set<string>();
  const cases = new Map<string, readonly [task: string, brought: readonly string[]]>();
  for (const { id, task, state } of jobs) {
    if (state !== 'failed' && state !== 'cancelled') continue;
    if (hasCommandOrder(id) && readOrderedCommand(stateDir, id) !== null) continue;
    const brought = hasCommandOrder(id) ? renewOrder(stateDir, id, (note) => notes.add(note)) : [];
    cases.set(JSON.stringify([task, brought]), [task, brought]);
  }
  for (const note of notes) printNotice(note);
  for (const [task, brought] of cases.values()) warnOfOtherValues(await lookUpTask(client, task), brought);
}

/** Updates an order's inherited variables from this shell. @returns the names of all variables in the order */
function renewOrder(stateDir: string, id: string, notify: (note: string) => void): string[] {
  const order = readOrderedEnvironment(stateDir, id);
  if (order === null) return [];
  const names = Object.keys(order.inherited);
  const changed = Object.entries(ownValues(names)).filter(([name, value]) => value !== order.inherited[name]);
  for (const [name, value] of changed) {
    if (value === null) notify(`warning: ${name} is not set here, so it keeps the value that it was submitted with`);
    else notify(`note: ${name} now has its value in this shell`);
  }
  const renewed = changed.filter(([, value]) => value !== null);
  const inherited = { ...order.inherited, ...Object.fromEntries(renewed) };
  if (renewed.length > 0) writeWhole(orderFile(stateDir, id, 'env'), JSON.stringify({ ...order, inherited }));
  return [...names, ...namesOf(order)];
}

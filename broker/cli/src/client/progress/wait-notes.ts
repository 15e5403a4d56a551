/** Notifies a waiting user why a job has not started, and when its gateway becomes unavailable or returns. */

import { lastAnswerOf } from '@reelhost/daemon/gateway/gateway-contact';
import type { GatewayOutage } from '@reelhost/daemon/gateway/gateway-outage';
import type { BrokerClient } from '@reelhost/sdk';
import type { ProgressLine } from '../../terminal/progress-line.js';
import { FOR_GATEWAY } from '../../terminal/progress-text.js';
import { printNotice } from '../../terminal/terminal.js';
import { requireStateDir } from '../connect/connection.js';
import { outagesOf, outageText, readOutages } from '../health/gateway-outages.js';
import { executorCrashes } from '../health/part-troubles.js';
import { findEntries } from '../jobs/history.js';
import { waitText } from '../jobs/waiting.js';

const POLL_MS = 1_000;
/** A running job is polled less often, because it seldom waits again, and each query takes CPU time from an encode. */
const WHILE_RUNNING_EVERY_MS = 5_000;

/**
 * Polls the job whose id `awaited` returns, and shows why it waits and whether its gateway is unavailable.
 * @returns a function that stops the polling
 */
export function showWaits(
  client: BrokerClient,
  awaited: () => string,
  line: Pick<ProgressLine, 'note' | 'clear' | 'around'>,
): () => void {
  let isOver = false;
  let hasWaited = false;
  let running = { id: '', seenAt: 0 };
  let pendingPolls = 0;
  let nextSearchAt = 0;
  let printedCrashes: readonly string[] = [];
  const firstExits = new Map<string, number>();
  // Print crashes on their own lines, because the progress line would truncate an error.
  const printCrashes = (task: string): void => {
    const crashes = executorCrashes(requireStateDir(client), task, firstExits);
    for (const crash of crashes.filter((each) => !printedCrashes.includes(each))) {
      line.clear();
      printNotice(crash);
    }
    if (crashes.length > 0) printedCrashes = crashes;
  };
  const knownOutages = new Map<string, GatewayOutage>();
  const printAboveLine = (text: string): void => void line.around(async () => printNotice(text));
  const printOutages = (outages: readonly GatewayOutage[]): void => {
    for (const outage of outages) {
      if (!knownOutages.has(outage.gateway)) printAboveLine(outageText(outage));
      knownOutages.set(outage.gateway, outage);
    }
    for (const { gateway, answeredAt = 0 } of knownOutages.values()) {
      // Announce the end of an outage only if the host has recorded a newer answer from the gateway. It is not enough
      // that no job reports the outage any more, because that also happens when the job is interrupted.
      if (outages.some((outage) => outage.gateway === gateway)) continue;
      if ((lastAnswerOf(requireStateDir(client), gateway) ?? 0) <= answeredAt) continue;
      knownOutages.delete(gateway);
      printAboveLine('the gateway answers again');
    }
  };
  const poll = async (): Promise<void> => {
    if (!client.isConnected) {
      hasWaited = true;
      return line.note('waiting for the host to come back', 'no_host');
    }
    const id = awaited();
    if (!hasWaited && id === running.id && performance.now() - running.seenAt < WHILE_RUNNING_EVERY_MS) return;
    const [job] = await findEntries(client, id);
    const op = job?.ops[0];
    if (isOver || job === undefined || op === undefined) return;
    if (op.state === 'running') running = { id, seenAt: performance.now() };
    if (op.waiting?.reason === 'executor') printCrashes(job.task);
    if (op.waiting === undefined) printOutages(outagesOf([job]));
    const course = knownOutages.size > 0 ? FOR_GATEWAY : 'running';
    if (op.waiting !== undefined) line.note(waitText(op.waiting), op.waiting.reason);
    else if (hasWaited && op.state === 'running') line.note(course, course);
    hasWaited = op.waiting !== undefined || (hasWaited && knownOutages.size > 0);
    if (op.waiting === undefined || performance.now() < nextSearchAt) return;
    nextSearchAt = performance.now() + WHILE_RUNNING_EVERY_MS;
    // A waiting job reports no outage itself, so read the reports of the running jobs that it waits behind.
    const outages = await readOutages(client, op.waiting.reason === 'dependency' ? undefined : [job.task]);
    if (!isOver) printOutages(outages);
  };
  // Ignore a failed poll, because another one follows.
  const timer = setInterval(async () => {
    // Skip this poll while an earlier one is pending, so that queries to a slow broker do not pile up.
    if (pendingPolls > 0 && client.isConnected) return;
    pendingPolls += 1;
    await poll().catch(() => undefined);
    pendingPolls -= 1;
  }, POLL_MS);
  return () => {
    isOver = true;
    clearInterval(timer);
  };
}

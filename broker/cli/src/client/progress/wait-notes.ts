/** Tells a waiting user why a job has not started, and when its gateway goes and returns. */

import { type GatewayOutage, lastAnswerOf } from '@reelhost/daemon/internal';
import type { BrokerClient } from '@reelhost/sdk';
import type { ProgressLine } from '../../terminal/progress-line.js';
import { FOR_GATEWAY } from '../../terminal/progress-text.js';
import { remark } from '../../terminal/terminal.js';
import { requireStateDir } from '../connect/connection.js';
import { outagesOf, outageText, readOutages } from '../health/gateway-outages.js';
import { executorCrashes } from '../health/part-troubles.js';
import { findEntries } from '../jobs/history.js';
import { waitText } from '../jobs/waiting.js';

const LOOK_EVERY_MS = 1_000;
/** A running job seldom waits again, and each query costs the broker CPU time beside an encode. */
const WHILE_RUNNING_EVERY_MS = 5_000;

/** `awaited` returns the id of the job. @returns a function that ends the notes */
export function showWaits(
  client: BrokerClient,
  awaited: () => string,
  line: Pick<ProgressLine, 'note' | 'clear' | 'around'>,
): () => void {
  let isOver = false;
  let hasWaited = false;
  let running = { id: '', seenAt: 0 };
  let openLooks = 0;
  let nextSearchAt = 0;
  let told: readonly string[] = [];
  // The progress line would cut an error short.
  const tellCrashes = (task: string): void => {
    const crashes = executorCrashes(requireStateDir(client), task);
    for (const crash of crashes.filter((each) => !told.includes(each))) {
      line.clear();
      remark(crash);
    }
    if (crashes.length > 0) told = crashes;
  };
  const away = new Map<string, GatewayOutage>();
  const say = (text: string): void => void line.around(async () => remark(text));
  const tellOutages = (outages: readonly GatewayOutage[]): void => {
    for (const outage of outages) {
      if (!away.has(outage.gateway)) say(outageText(outage));
      away.set(outage.gateway, outage);
    }
    for (const { gateway, answeredAt = 0 } of away.values()) {
      // A report also ends when its job is interrupted, so only the record proves an answer.
      if (outages.some((outage) => outage.gateway === gateway)) continue;
      if ((lastAnswerOf(requireStateDir(client), gateway) ?? 0) <= answeredAt) continue;
      away.delete(gateway);
      say('the gateway answers again');
    }
  };
  const look = async (): Promise<void> => {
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
    if (op.waiting?.reason === 'executor') tellCrashes(job.task);
    if (op.waiting === undefined) tellOutages(outagesOf([job]));
    const course = away.size > 0 ? FOR_GATEWAY : 'running';
    if (op.waiting !== undefined) line.note(waitText(op.waiting), op.waiting.reason);
    else if (hasWaited && op.state === 'running') line.note(course, course);
    hasWaited = op.waiting !== undefined || (hasWaited && away.size > 0);
    if (op.waiting === undefined || performance.now() < nextSearchAt) return;
    nextSearchAt = performance.now() + WHILE_RUNNING_EVERY_MS;
    // The jobs that it waits behind know of the outage.
    const outages = await readOutages(client, op.waiting.reason === 'dependency' ? undefined : [job.task]);
    if (!isOver) tellOutages(outages);
  };
  // A look that fails is made up for by the next one.
  const timer = setInterval(async () => {
    // Questions to a slow broker must not pile up.
    if (openLooks > 0 && client.isConnected) return;
    openLooks += 1;
    await look().catch(() => undefined);
    openLooks -= 1;
  }, LOOK_EVERY_MS);
  return () => {
    isOver = true;
    clearInterval(timer);
  };
}

/** Finds the first of the placement choices from core/next-place.ts for which the gateway has a runner. */
import { type Choice, type Decision, isMet } from '../core/next-place.js';
import { type RetryOptions, sleep } from '../gateway/gateway-api.js';
import type { JobOrder } from '../gateway/job.js';
import { expectsRunners, findRoute } from '../gateway/routing.js';
import type { SessionContext } from './context.js';

/** How long work that has failed on its runner waits for other runners that are expected to reconnect. */
const EXPECT_WITHIN_MS = 300_000;
const EXPECT_EVERY_MS = 2_000;

/** @param onWaiting is called while the work waits for runners that are not connected */
export async function findChoice(
  { api, mayMove, signal, startWithinMs = EXPECT_WITHIN_MS }: SessionContext,
  { choices, awaitsAbsent }: Decision,
  order: JobOrder,
  retryOptions: RetryOptions,
  onWaiting?: () => void,
): Promise<Choice | undefined> {
  if (choices.length === 0) return undefined;
  const until = awaitsAbsent === true ? Date.now() + Math.min(startWithinMs, EXPECT_WITHIN_MS) : 0;
  for (;;) {
    // Ask for expected runners before trying the choices, so that a runner that connects in between is not missed.
    let isExpected = Date.now() < until && (await expectsRunners(api, order, retryOptions));
    for (const choice of choices) {
      if (choice.needs === 'nothing') return choice;
      const route = await findRoute(api, avoiding(order, choice), mayMove, retryOptions);
      if (route.canSteer && isMet(choice, route)) return choice;
      isExpected &&= route.canSteer;
    }
    if (!isExpected) return undefined;
    onWaiting?.();
    await sleep(EXPECT_EVERY_MS, signal);
  }
}

export function avoiding(order: JobOrder, { avoid }: Choice): JobOrder {
  return avoid.length === 0 && order.avoidRunners === undefined ? order : { ...order, avoidRunners: avoid };
}

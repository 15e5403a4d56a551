import { type CheckResult, pass, warn } from '@reelhost/daemon/host/host-check';
import { offeredArgsOf } from '@reelhost/daemon/tasks/offered-args';
import { expectedExecutors } from '../client/health/part-troubles.js';
import { withheldOffersOf, withheldOfferWarnings } from '../client/health/withheld-offers.js';
import type { UpConfig } from '../config/config.js';
import type { HostStatus } from '../status/host-status.js';
import { describeOffer, offerWarnings } from '../status/offers.js';
import { offersOf } from '../up/plan/executor-plan.js';

/**
 * Lists the tasks that the configuration offers, and those that only the running host still offers. Problems come from
 * the running host, because only it knows its executors and its gateway.
 */
export function checkOffers(config: UpConfig | undefined, host: HostStatus): CheckResult[] {
  const configured = config === undefined ? [] : offersOf(config);
  const stale = host.offers.filter(
    ({ task, problem }) => problem === null && !configured.some((offer) => offer.task === task),
  );
  const withheld = config === undefined ? [] : withheldOfferWarnings(withheldOffersOf(config), config.task);
  return [
    ...withheld.map(({ message, fix }) => warn('offer', message, fix)),
    ...configured.map((offer) => {
      if (config?.bridge?.enabled !== true)
        return warn('offer', `task ${offer.task} is not offered: this host has no gateway`, 'reelhost join https://…');
      const [trouble] = offerWarnings(
        host.offers.filter(({ task }) => task === offer.task),
        expectedExecutors(host.up, host.broker),
      );
      return trouble
        ? warn('offer', trouble.message, trouble.fix)
        : pass('offer', describeOffer({ ...offer, ...offeredArgsOf(offer.offer_args) }));
    }),
    ...(config === undefined ? [] : checkCache(config)),
    ...stale.map((offer) =>
      warn('offer', `the running host offers ${describeOffer(offer)}`, 'to apply this file: reelhost reload'),
    ),
  ];
}

/**
 * Warns if a pool worker offers tasks with input files, but does not set `[cache] max_gib`. Its source cache is then
 * off, so every job downloads its inputs again. An explicit `max_gib = 0` gets no warning.
 */
function checkCache(config: UpConfig): CheckResult[] {
  const tasks = offersOf(config).flatMap(({ task, inputs = [] }) => (inputs.length > 0 ? [task] : []));
  if (tasks.length === 0 || config.bridge?.pool_credential_file === undefined || config.cache?.max_gib !== undefined)
    return [];
  const problem = `a pool worker has no source cache, so every job of ${tasks.join(', ')} downloads all its inputs again`;
  return [warn('offer', problem, 'set max_gib under [cache], such as 20; 0 keeps nothing between jobs')];
}

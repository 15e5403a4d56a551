/** Leaves out the drop-ins whose components could not start, as after their program has been uninstalled. */
import type { UpConfig } from '../../config/config.js';
import { withoutDropIns } from '../../config/drop-ins.js';
import { planExecutors } from './executor-plan.js';
import { findPartFaults } from './part-check.js';

/** A start and a reload wait for these checks. A component that is not checked in time is started. */
const BEGIN_CHECKS_WITHIN_MS = 5_000;

export async function withStartableDropIns(config: UpConfig): Promise<UpConfig> {
  if (![...config.executor, ...config.task].some(({ definedIn }) => definedIn !== undefined)) return config;
  const plans = planExecutors(config, config.log_level, process.env).filter(({ definedIn }) => definedIn !== undefined);
  const faults = await findPartFaults(plans, () => undefined, BEGIN_CHECKS_WITHIN_MS);
  const files = new Set(faults.flatMap(({ plan }) => plan.definedIn ?? []));
  const faulty = [...files].map((file) => {
    const texts = faults.filter(({ plan }) => plan.definedIn === file).map(({ text }) => text);
    return { reason: `${file}: ${texts.join('; ')}`, file };
  });
  return withoutDropIns(config, faulty);
}

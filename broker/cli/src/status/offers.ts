/** Reads and describes the tasks that a running host offers to its gateway. */
import { describeRange } from '@reelhost/daemon/tasks/offered-args';
import type { OfferState } from '@reelhost/daemon/tasks/offers';
import { OFFERS_TASK } from '@reelhost/protocol/internal';
import type { BrokerStatus } from '../client/health/broker-status.js';
import { possibleServers } from '../client/health/part-tasks.js';
import type { Trouble } from '../client/health/trouble.js';
import type { BridgeStatus } from '../client/state-dir/bridge-status.js';
import type { UpPartStatus } from '../client/state-dir/status-file.js';
import { OFFER_PARTS } from '../config/part.js';
import { listOf } from '../core/json-fields.js';
import { count } from '../terminal/amounts.js';

export interface OfferStatus extends Omit<OfferState, 'problem'> {
  /** Why no gateway can run the task now. */
  readonly problem: OfferState['problem'] | 'other_gateway';
}

const PROBLEMS = {
  unserved: ['its executor does not serve it now', 'check its name in offer, and see: reelhost logs'],
  not_idempotent: [
    'its executor does not declare it idempotent',
    'if it may run twice, add idempotent = true to its [[executor]]',
  ],
  other_gateway: ['the gateway is not a reelhost gateway', 'remove offer, or join a reelhost gateway'],
} as const;

export function readOffers({ executors }: BrokerStatus, { isOtherGateway }: BridgeStatus): OfferStatus[] {
  const { tasks } = executors.find(({ name }) => name === OFFER_PARTS.offers) ?? {};
  const states = listOf(tasks?.[OFFERS_TASK]?.attributes['offers']) as readonly OfferState[];
  return states.map((state) => (isOtherGateway ? { ...state, problem: 'other_gateway' } : state));
}

/** Warns of the tasks that cannot be offered. `expected` lists the executors whose tasks are not known yet. */
export function offerWarnings(
  offers: readonly OfferStatus[],
  expected: readonly UpPartStatus[],
): (Trouble & { readonly fix: string })[] {
  return offers.flatMap(({ task, problem }) => {
    if (problem === null || problem === 'paused') return [];
    const [why, remedy] = PROBLEMS[problem];
    const awaited = problem === 'unserved' ? possibleServers(expected, task).filter(({ crashed }) => !crashed) : [];
    const fix =
      awaited.length > 0 ? `wait for ${awaited.map(({ executor }) => executor).join(', ')} to connect` : remedy;
    return [{ code: 'task_not_offered', message: `task ${task} is not offered: ${why}`, fix }];
  });
}

/** Describes an offer, for example as `task ocr (lang: eng, deu), without a sandbox`. */
export function describeOffer(offer: Omit<OfferState, 'problem'>): string {
  const { task, args, ranges = {}, texts = {}, inputs = [], sandbox } = offer;
  const choices = [
    ...inputs.map((name) => `${name}: files and folders`),
    ...Object.entries(args).map(([name, values]) => `${name}: ${values.join(', ')}`),
    ...Object.entries(ranges).map(([name, range]) => `${name}: ${describeRange(range)}`),
    ...Object.entries(texts).map(
      ([name, { maxLength, pattern }]) =>
        `${name}: text of up to ${count(maxLength, 'character')}${pattern === undefined ? '' : ` that matches ${pattern}`}`,
    ),
  ];
  return `task ${task}${choices.length === 0 ? '' : ` (${choices.join('; ')})`}, ${sandbox ? 'in' : 'without'} a sandbox`;
}

/** Serves the op `task.NAME` in a gateway's sessions for each offered task, while a local executor serves that task. */

import type { Logger } from '@reelhost/daemon/log/daemon-log';
import { ownVersion } from '@reelhost/daemon/process/own-version';
import { offeredArgsOf } from '@reelhost/daemon/tasks/offered-args';
import { type Offer, offerStates } from '@reelhost/daemon/tasks/offers';
import { type Fault, firstFault, takeSettings } from '@reelhost/daemon/tasks/settings';
import { OFFERS_TASK, TASK_OP_PREFIX } from '@reelhost/protocol/internal';
import { BrokerClient, createExecutor, type Executor, sessionTaskKey } from '@reelhost/sdk';
import { runExecutor } from '@reelhost/session-ops/executor-shell';
import { list } from '@reelhost/session-ops/ops/file-ops';
import {
  describeOptions,
  type OptionValues,
  readOptions,
  SESSION_OPTIONS,
  UsageError,
} from '@reelhost/session-ops/options';
import { type Opened, serveSessions } from '@reelhost/session-ops/serve';
import { eventsTo } from '../task/task-process.js';
import { BlockedTasks } from './blocked-tasks.js';
import { runOffered } from './offered-run.js';
import { OFFER_FLAG } from './previous-flags.js';
import { JOB_TYPE } from './task-op.js';
import { matcherOf } from './text-pattern.js';
import { untilStopped } from './until-stopped.js';

/**
 * How many ops may run at once. It is as high as a bridge's maximum number of slots, so that it never holds a job back.
 * An op only waits for its task, which has limits of its own.
 */
const MAX_OPS = 64;

const OPTIONS = {
  offer: OFFER_FLAG,
  socket: SESSION_OPTIONS.socket,
  'log-level': SESSION_OPTIONS['log-level'],
} as const;
type Options = OptionValues<typeof OPTIONS>;

/** Finds each fault of an offer's settings that its table's schema leaves to the matcher of patterns. */
function* offerFaults({ task, offer_args }: Offer): Generator<Fault> {
  for (const [name, { pattern }] of Object.entries(offeredArgsOf(offer_args).texts ?? {})) {
    try {
      if (pattern !== undefined) matcherOf(pattern);
    } catch (error) {
      yield [`offer_args.${name}.pattern`, `of ${task} is invalid: ${(error as Error).message}`];
    }
  }
}

/** @throws UsageError */
function read(argv: readonly string[]): Options | 'help' | 'check' {
  const flags = readOptions(
    OPTIONS,
    argv.filter((word) => word !== '--check'),
  );
  if (typeof flags === 'string') return flags;
  const offer = takeSettings<Offer[]>() ?? flags.offer;
  const fault = firstFault(offer.flatMap((each) => [...offerFaults(each)]));
  if (fault !== undefined) throw new UsageError(fault);
  return argv.includes('--check') ? 'check' : { ...flags, offer };
}

export function serveOffers(argv: readonly string[]): Promise<number> {
  return runExecutor<Options>({
    name: 'offers',
    usage: describeOptions(OPTIONS),
    read: () => read(argv),
    logLevel: (options) => options['log-level'],
    serve,
  });
}

/** Serves `stage`, `publish` and `close` on a host without the ffmpeg executor, which otherwise serves these ops. */
export function serveTransfers(argv: readonly string[]): Promise<number> {
  const about = 'Moves the files of offered tasks on a host without ffmpeg.';
  // Allow pins, because this executor runs no program that could write to a cached source through its pin.
  const open = async (): Promise<Opened<object>> => ({
    services: { canPin: () => true },
    attributes: { onlyOfferedTasks: true, knowsPins: true },
  });
  return serveSessions({ name: 'transfers', about, tasks: [sessionTaskKey(JOB_TYPE)], ops: { list }, open }, argv);
}

async function serve({ offer: offers, socket: socketPath }: Options, log: Logger): Promise<void> {
  const connection = {
    socketPath,
    software: `reelhost-executor-offers/${ownVersion(import.meta.url)}`,
    onEvent: eventsTo(log),
  };
  const executor = createExecutor({ ...connection, maxConcurrency: MAX_OPS, keepOutput: false });
  const following = BrokerClient.connect({ ...connection, connectTimeoutMs: Number.POSITIVE_INFINITY }).then((client) =>
    followExecutors(offers, executor, client),
  );
  await Promise.race([untilStopped(executor, log), following]);
}

async function followExecutors(offers: readonly Offer[], executor: Executor, client: BrokerClient): Promise<void> {
  const key = sessionTaskKey(JOB_TYPE);
  let declared = '';
  let served: readonly Offer[] = [];
  let announced = '';
  const blocked: BlockedTasks = new BlockedTasks(client, () => announced === blocked.names.join() || declareOps());
  const declareOps = (): void => {
    const { names } = blocked;
    announced = names.join();
    if (executor.state === 'stopping') return;
    const ops = served.map(({ task }) => TASK_OP_PREFIX + task);
    const attributes = { knowsPins: true, blockedOps: names.map((task) => TASK_OP_PREFIX + task) };
    if (ops.length === 0) executor.removeTask(key);
    else
      executor.setTask(key, {
        ops,
        attributes,
        handler: (order, job) => runOffered(served, client, blocked, order, job),
      });
  };
  for await (const runtimes of client.watchRegistry()) {
    const states = offerStates(offers, runtimes);
    if (JSON.stringify(states) === declared || executor.state === 'stopping') continue;
    declared = JSON.stringify(states);
    served = offers.filter((_, at) => states[at]?.problem === null);
    declareOps();
    executor.setTask(OFFERS_TASK, { attributes: { offers: JSON.parse(declared) }, handler: () => null });
  }
}

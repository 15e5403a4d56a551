/**
 * Validates the configuration keys that offer a task to the host's gateway, or that send a task's jobs to a gateway.
 * See docs/guides/fleet-tasks.md.
 */
import { jobPlaceholdersOf, parseArgument, placeholdersOf } from '@reelhost/daemon/tasks/command-task';
import { InputLimitKeys } from '@reelhost/daemon/tasks/common-keys';
import { fleetNameFaults, fleetTaskFaults } from '@reelhost/daemon/tasks/fleet-task-settings';
import type { OfferKeys } from '@reelhost/daemon/tasks/offer-keys';
import { offeredArgsOf } from '@reelhost/daemon/tasks/offered-args';
import type { Fault } from '@reelhost/daemon/tasks/settings';
import { type FleetTaskKeys, GatewayKeys, ProgramKeys, type TaskKeys } from '@reelhost/daemon/tasks/task-keys';
import type { z } from 'zod';

/**
 * Limits on the offered tasks. All of them must fit into the list of ops that a bridge announces, and all their
 * `offer_args` must fit into the attributes of one registered task.
 */
const MAX_OFFERS = 32;
const MAX_OFFER_ARGS_BYTES = 12_000;

type Table = Readonly<Record<string, unknown>>;

type OfferTable = z.infer<typeof OfferKeys>;

interface ExecutorTable extends OfferTable {
  readonly name: string;
  readonly command?: readonly string[] | undefined;
  readonly offer?: readonly string[] | undefined;
}

type TaskTable = OfferTable &
  z.infer<typeof TaskKeys> &
  z.infer<typeof FleetTaskKeys> & { readonly offer?: boolean | undefined };

export function* taskProblems(task: TaskTable): Generator<Fault> {
  if (task.offer === undefined && task.offer_args !== undefined) yield ['offer_args', 'needs offer = true'];
  yield* limitProblems(task);
  if (task.gateway !== undefined) return yield* sentProblems(task, task.gateway);
  for (const key of GatewayKeys.keyof().options)
    if (task[key] !== undefined)
      yield [key, key === 'labels' ? "needs gateway; a host's own labels go under [bridge]" : 'needs gateway'];
  if (task.offer !== true) return;
  const { command = [], defaults = {}, offer_args: allowed = {}, inputs = [] } = task;
  yield* fleetNameFaults('name', task.name);
  yield* argsProblems(allowed, inputs);
  const { texts = {} } = offeredArgsOf(allowed);
  for (const name of namesInPaths(command, ['file', 'out', ...inputs]))
    if (Object.hasOwn(texts, name) && texts[name]?.pattern === undefined)
      yield [
        'offer_args',
        `{${name}} is part of a path, where "../" would lead out; give it a pattern such as '[\\w-]+'`,
      ];
  if (task.idempotent !== true) yield ['offer', 'needs idempotent = true: a job runs again if its host is lost'];
  if (task.ignore_pause === true)
    yield [
      'ignore_pause',
      "must not be true with offer: a gateway's jobs obey pauses; use a second task for local jobs",
    ];
  if (Object.hasOwn(defaults, 'out'))
    yield ['defaults', 'must not have out with offer: a sender that gives no out would write to that path'];
  const placeholders = placeholdersOf(command);
  for (const name of Object.keys(allowed))
    if (!placeholders.includes(name)) yield ['offer_args', `has ${name}, but the command has no {${name}}`];
  const given = ['file', 'out', ...inputs, ...Object.keys(defaults), ...Object.keys(allowed)];
  for (const name of placeholders)
    if (!given.includes(name))
      yield [
        'offer',
        `no sender could fill {${name}}; add it to defaults, offer_args or inputs, or write {{${name}}} for the text itself`,
      ];
  const ofJob = jobPlaceholdersOf([...command, ...Object.values(task.env)]);
  if (task.stdin !== undefined || ofJob.some((name) => name.startsWith('after.')))
    yield ['offer', "a gateway's job has no dependency to fill {after.…}"];
}

/**
 * Returns the names of the command's placeholders whose values become part of a path. A placeholder counts if it
 * follows a "/", or if its argument contains a `:path` placeholder or one that `paths` names.
 */
function namesInPaths(command: readonly string[], paths: readonly string[]): Set<string> {
  const names = command.map(parseArgument).flatMap((parts) => {
    const hasPath = parts.some((part) => typeof part !== 'string' && (part.isPath || paths.includes(part.name)));
    const followsSlash = (before: unknown): boolean => typeof before === 'string' && /\/[\w.-]{0,64}$/.test(before);
    return parts.flatMap((part, at) =>
      typeof part !== 'string' && (hasPath || followsSlash(parts[at - 1])) ? part.name : [],
    );
  });
  return new Set(names);
}

function* sentProblems(task: TaskTable, gateway: string): Generator<Fault> {
  yield* fleetTaskFaults({ ...task, gateway });
  for (const key of [...ProgramKeys.keyof().options, 'offer'] as const) {
    const value = task[key] ?? false;
    const isSet = typeof value === 'object' ? Object.keys(value).length > 0 : value !== false;
    if (isSet) yield [key, 'does not apply to a task with gateway; set it on the hosts that offer the task'];
  }
  if (task.idempotent === false)
    yield ['idempotent', 'must not be false with gateway: a job runs again if its host is lost'];
}

export function* executorProblems(block: ExecutorTable): Generator<Fault> {
  const { offer, command, offer_args: allowed = {}, inputs = [] } = block;
  for (const key of ['offer_args', 'inputs', 'idempotent'] as const)
    if (offer === undefined && block[key] !== undefined) yield [key, 'needs offer'];
  yield* limitProblems(block);
  if (offer === undefined || offer.length === 0) return;
  if (command === undefined) yield ['offer', 'does not apply to a built-in executor'];
  if (block.idempotent === false)
    yield ['idempotent', 'must not be false with offer: a job runs again if its host is lost'];
  for (const name of offer) yield* fleetNameFaults('offer', name);
  yield* argsProblems(allowed, inputs);
}

function* limitProblems(block: OfferTable): Generator<Fault> {
  for (const key of InputLimitKeys.keyof().options)
    if (block[key] !== undefined && !block.inputs?.length) yield [key, 'needs inputs'];
}

function* argsProblems(allowed: Table, inputs: readonly string[]): Generator<Fault> {
  for (const name of new Set(['file', 'out', ...inputs]))
    if (Object.hasOwn(allowed, name)) yield ['offer_args', `must not have ${name}: the host chooses that path`];
}

interface OfferingHost {
  readonly broker: { readonly enabled: boolean };
  readonly bridge?: { readonly enabled: boolean; readonly platform_url?: string | undefined } | undefined;
  readonly task: readonly TaskTable[];
  readonly executor: readonly ExecutorTable[];
}

/** Checks the offers against each other and against the other tables. */
export function checkOffers({ broker, bridge, task, executor }: OfferingHost, context: z.RefinementCtx): void {
  const offers = [
    ...task.flatMap((block, at) => (block.offer === true ? [{ ...block, path: ['task', at, 'offer'] }] : [])),
    ...executor.flatMap((block, at) =>
      (block.offer ?? []).map((name) => ({ ...block, name, path: ['executor', at, 'offer'] })),
    ),
  ];
  let bytes = 0;
  for (const [at, { name, offer_args: allowed = {}, inputs, path }] of offers.entries()) {
    const refuse = (message: string): void => context.addIssue({ code: 'custom', path, message });
    bytes += Buffer.byteLength(JSON.stringify(allowed) + (JSON.stringify(inputs) ?? ''));
    if (bridge?.enabled === true && bridge.platform_url !== undefined)
      refuse('needs a reelhost gateway, whose senders you choose; this host works for ReelBolt');
    else if (!broker.enabled) refuse('needs broker.enabled = true');
    else if (path[0] === 'executor' && task.some((block) => block.name === name))
      refuse(`${name} is also the name of a [[task]]`);
    else if (offers.findIndex((other) => other.name === name) < at) refuse(`${name} is offered twice`);
    else if (at >= MAX_OFFERS || bytes > MAX_OFFER_ARGS_BYTES)
      return refuse(
        `a host offers at most ${MAX_OFFERS} tasks, with ${MAX_OFFER_ARGS_BYTES} bytes of offer_args and inputs in all`,
      );
  }
}

/**
 * Validates the configuration keys that offer a task to the host's gateway, or that send a task's jobs to a gateway.
 * See docs/guides/fleet-tasks.md.
 */
import {
  commandTaskProblem,
  jobPlaceholdersOf,
  parseArgument,
  placeholdersOf,
} from '@reelhost/daemon/tasks/command-task';
import { DEFAULT_INPUT_LIMITS, HIGHEST_INPUT_LIMITS, type InputLimits } from '@reelhost/daemon/tasks/offers';
import { z } from 'zod';
import { type OfferedArg, offeredArgsOf } from './offer-args.js';

/** A task's name must be short enough that its op's name, which adds a prefix, has at most 64 characters. */
const FLEET_NAME = /^[\w.:-]{1,59}$/;
/**
 * Limits on the offered tasks. All of them must fit into the list of ops that a bridge announces, and all their
 * `offer_args` must fit into the attributes of one registered task.
 */
const MAX_OFFERS = 32;
const MAX_OFFER_ARGS_BYTES = 12_000;
/**
 * The keys that say how a program runs. A task with `gateway` cannot have them, because another host runs its program.
 */
const PROGRAM_KEYS = [
  'command',
  'env',
  'pass_env',
  'allow_env',
  'working_dir',
  'stdin',
  'outputs',
  'max_stdout_bytes',
  'cpu_priority',
  'sandbox',
  'max_memory_gib',
  'max_processes',
  'offer',
] as const;
/** The form of a token that a gateway or a sender generates. */
const GENERATED_TOKEN = /^(?:rh-sender\.\w{16}\.)?[\w-]{43}$/;
const GATEWAY_KEYS = ['token_file', 'ca_file', 'org', 'labels', 'max_output_bytes'] as const;

const INPUTS = 'must be a list of the names of arguments, such as ["assets"]; a job gives their paths';
/** An argument's name follows the same rule as a name in a placeholder. */
const ARGUMENT_NAME = /^[\p{L}_][\p{L}\p{N}_-]{0,63}$/u;
const MAX_INPUT_NAMES = 32;

export const Inputs = z
  .array(z.string(INPUTS).regex(ARGUMENT_NAME, INPUTS), INPUTS)
  .max(MAX_INPUT_NAMES, `must have at most ${MAX_INPUT_NAMES} names; one argument can list many paths`)
  .refine((names) => !names.includes('out'), 'must not have out, which names the outputs')
  .transform((names) => [...new Set(names)]);

export const InputLimitKeys = z.object({
  max_input_files: z.int().min(1).max(HIGHEST_INPUT_LIMITS.maxFiles).optional(),
  max_input_bytes: z.int().min(1).max(HIGHEST_INPUT_LIMITS.maxBytes).optional(),
});
type InputLimitKeys = z.infer<typeof InputLimitKeys>;

export function inputLimitsOf(block: InputLimitKeys): InputLimits {
  return {
    maxFiles: block.max_input_files ?? DEFAULT_INPUT_LIMITS.maxFiles,
    maxBytes: block.max_input_bytes ?? DEFAULT_INPUT_LIMITS.maxBytes,
  };
}

const LABELS = 'must be a list of labels that hosts have under [bridge], such as ["speed=fast"]';
/** A task's labels have the same limits as a host's. */
const MAX_LABELS = 64;
const MAX_LABEL_BYTES = 100;

export const Labels = z
  .array(
    z
      .string(LABELS)
      .refine(
        (label) => /^\P{C}+$/u.test(label) && Buffer.byteLength(label) <= MAX_LABEL_BYTES,
        `must be 1 to ${MAX_LABEL_BYTES} bytes of printable text`,
      ),
    LABELS,
  )
  .max(MAX_LABELS, `must have at most ${MAX_LABELS} labels`);

type Problem = readonly [key: string, message: string];
type Table = Readonly<Record<string, unknown>>;

interface OfferKeys extends InputLimitKeys {
  readonly name: string;
  readonly command?: readonly string[] | undefined;
  readonly idempotent?: boolean | undefined;
  readonly offer_args?: Readonly<Record<string, OfferedArg>> | undefined;
  readonly inputs?: readonly string[] | undefined;
}

interface ExecutorKeys extends OfferKeys {
  readonly offer?: readonly string[] | undefined;
}

type TaskKeys = OfferKeys & { readonly [Key in (typeof PROGRAM_KEYS | typeof GATEWAY_KEYS)[number]]?: unknown } & {
  readonly gateway?: string | undefined;
  readonly ignore_pause?: boolean | undefined;
  readonly defaults?: Table | undefined;
  readonly env: Readonly<Record<string, string>>;
};

export function* taskProblems(task: TaskKeys): Generator<Problem> {
  if (task.offer === undefined && task.offer_args !== undefined) yield ['offer_args', 'needs offer = true'];
  yield* limitProblems(task);
  if (task.gateway !== undefined) return yield* sentProblems(task, task.gateway);
  for (const key of GATEWAY_KEYS)
    if (task[key] !== undefined)
      yield [key, key === 'labels' ? "needs gateway; a host's own labels go under [bridge]" : 'needs gateway'];
  if (task.offer !== true) return;
  const { command = [], defaults = {}, offer_args: allowed = {}, inputs = [] } = task;
  yield* nameProblems('name', task.name);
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

function* sentProblems(task: TaskKeys, gateway: string): Generator<Problem> {
  yield* nameProblems('name', task.name);
  for (const key of PROGRAM_KEYS) {
    const value = task[key] ?? false;
    const isSet = typeof value === 'object' ? Object.keys(value).length > 0 : value !== false;
    if (isSet) yield [key, 'does not apply to a task with gateway; set it on the hosts that offer the task'];
  }
  if (/[@?#]/.test(gateway)) yield ['gateway', 'must have no password or query'];
  if (task.idempotent === false)
    yield ['idempotent', 'must not be false with gateway: a job runs again if its host is lost'];
  if (GENERATED_TOKEN.test(String(task.token_file)))
    yield ['token_file', 'looks like a token; put it in a file and name that, or begin a name like this with "./"'];
}

export function* executorProblems(block: ExecutorKeys): Generator<Problem> {
  const { offer, command, offer_args: allowed = {}, inputs = [] } = block;
  for (const key of ['offer_args', 'inputs', 'idempotent'] as const)
    if (offer === undefined && block[key] !== undefined) yield [key, 'needs offer'];
  yield* limitProblems(block);
  if (offer === undefined || offer.length === 0) return;
  if (command === undefined) yield ['offer', 'does not apply to a built-in executor'];
  if (block.idempotent === false)
    yield ['idempotent', 'must not be false with offer: a job runs again if its host is lost'];
  for (const name of offer) yield* nameProblems('offer', name);
  yield* argsProblems(allowed, inputs);
}

function* limitProblems(block: OfferKeys): Generator<Problem> {
  for (const key of InputLimitKeys.keyof().options)
    if (block[key] !== undefined && !block.inputs?.length) yield [key, 'needs inputs'];
}

function* nameProblems(key: string, name: string): Generator<Problem> {
  if (!FLEET_NAME.test(name))
    return yield [key, 'on a fleet, a task\'s name has up to 59 ASCII letters, digits, "_", "-", "." and ":"'];
  const problem = commandTaskProblem(name, ['any']);
  if (problem !== undefined) yield [key, problem.message];
}

function* argsProblems(allowed: Table, inputs: readonly string[]): Generator<Problem> {
  for (const name of new Set(['file', 'out', ...inputs]))
    if (Object.hasOwn(allowed, name)) yield ['offer_args', `must not have ${name}: the host chooses that path`];
}

interface OfferingHost {
  readonly broker: { readonly enabled: boolean };
  readonly bridge?: { readonly enabled: boolean; readonly platform_url?: string | undefined } | undefined;
  readonly task: readonly TaskKeys[];
  readonly executor: readonly ExecutorKeys[];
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

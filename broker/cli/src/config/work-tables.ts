/** Defines the tables that say what a host runs: executors, tasks, queued commands and watched folders. */

import { Argument, TimeoutSec, Uses } from '@reelhost/daemon/tasks/common-keys';
import { OfferKeys } from '@reelhost/daemon/tasks/offer-keys';
import { COMMAND_RULE, FleetTaskKeys, LaunchKeys, TaskKeys } from '@reelhost/daemon/tasks/task-keys';
import { definitionFaults } from '@reelhost/daemon/tasks/task-settings';
import { MAX_RETRIES } from '@reelhost/protocol';
import { z } from 'zod';
import { executorProblems, taskProblems } from './fleet-keys.js';
import { EXECUTOR_NAMES } from './handover.js';
import {
  placeholderProblem,
  processVariableProblem,
  type ResourceTable,
  residentProblem,
  usesFoundCards,
  usesProblem,
} from './resource-table.js';
import { combinationFaults } from './watch-settings.js';
import { type WatchConfig, WatchKeys } from './watch-table.js';

const DAY_SEC = 86_400;

const NO_SANDBOX =
  'an [[executor]] cannot be confined: through its socket it could queue an unconfined task and read the result; use a [[task]]';
const NO_STOP_SIGNAL = 'applies only to a [[task]]; an executor gets SIGTERM when its stop_sec begins';
const OWN_CONCURRENCY =
  'an executor with a command sets its slots itself, as in Executor(max_concurrency=4); remove this key, or use count for more processes';
/** The keys that cannot be combined with `stop_signal`, each with the reason. */
const STOP_SIGNAL_CONFLICTS = [
  ['sandbox', 'a sandbox discards what an interrupted job has saved'],
  ['gateway', 'the program runs on another host'],
  ['offer', "a gateway's job starts afresh after an interruption"],
] as const;

/** The keys that `[[executor]]` and `[[task]]` share. */
const Process = z.object({
  ...LaunchKeys.shape,
  /** How long running jobs may go on after SIGTERM. */
  stop_sec: z.int().min(1).max(DAY_SEC).default(10),
  timeout_sec: TimeoutSec.optional(),
  uses: Uses.default({}),
  exclusive: z.boolean().default(false),
  ignore_pause: z.boolean().default(false),
});

export const Executor = z
  .strictObject({
    name: z.string().regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'must be lower-case letters, digits and "-"'),
    /** The program and its arguments. Without this key, `name` selects a built-in executor. */
    command: z.array(Argument.min(1)).min(1).optional(),
    args: z.array(Argument).default([]),
    /** The number of processes. */
    count: z.int().min(1).max(64).default(1),
    /** Whether the process holds the resources of `uses` for its whole life, and stops when other work needs them. */
    resident: z.boolean('must be true or false, without quotes').optional(),
    /** For this long after a resident executor has loaded, its jobs overtake waiting work of equal priority. */
    turn_sec: z.int().min(1).max(DAY_SEC).optional(),
    /** Which jobs may encode on the GPU: none, local ones, or also a gateway's. For our ffmpeg executor only. */
    gpu: z.enum(['off', 'local', 'all']).optional(),
    /** The number of ops that each process runs at once. For our ffmpeg executor only. */
    concurrency: z.int().min(1).max(64).optional(),
    max_silence_sec: z.int().min(1).max(DAY_SEC).optional(),
    /**
     * Whether only the owner can open the executor's socket. By default, the socket is private only on systems where
     * the broker cannot find out which user has connected.
     */
    private_socket: z.boolean().optional(),
    /** The executor's tasks that the host's gateway may run. */
    offer: z.array(z.string(), 'must be a list of its tasks, such as ["transcribe"]').optional(),
    ...OfferKeys.shape,
    sandbox: z.never(NO_SANDBOX).optional(),
    stop_signal: z.never(NO_STOP_SIGNAL).optional(),
    ...Process.shape,
  })
  .superRefine((block, context) => {
    for (const [key, message] of executorProblems(block)) refuse(context, [key], message);
    for (const key of ['timeout_sec', 'max_memory_gib'] as const)
      if (block.command === undefined && block[key] !== undefined)
        refuse(context, [key], 'needs command, because a built-in executor limits each of its programs itself');
  })
  .superRefine(({ resident, turn_sec, command, uses }, context) => {
    if (resident !== true) {
      if (turn_sec !== undefined)
        refuse(context, ['turn_sec'], 'needs resident = true, because only a resident executor has turns');
      return;
    }
    if (command === undefined)
      refuse(context, ['resident'], 'needs command, because a built-in executor keeps nothing loaded between its jobs');
    else if (Object.keys(uses).length === 0)
      refuse(context, ['resident'], 'needs uses, such as ["gpu"], which names what the process holds while it runs');
  })
  .superRefine(({ name, command, args, concurrency }, context) => {
    if (concurrency === undefined) return;
    if (command !== undefined) refuse(context, ['concurrency'], OWN_CONCURRENCY);
    else if (name !== 'ffmpeg')
      refuse(context, ['concurrency'], 'applies only to the built-in executor "ffmpeg"; remove it');
    else if (args.some((word) => /^--concurrency(?:=|$)/.test(word)))
      refuse(context, ['concurrency'], 'is also given as --concurrency in args; remove one of the two');
  })
  .superRefine(({ name, command, gpu, cpu_priority }, context) => {
    if (gpu !== undefined && (command !== undefined || name !== 'ffmpeg')) {
      refuse(context, ['gpu'], 'applies only to the built-in executor "ffmpeg"');
    }
    if (command !== undefined) return;
    if (cpu_priority === 'normal')
      refuse(context, ['cpu_priority'], 'must be "low" or "lowest" for a built-in executor');
    if (EXECUTOR_NAMES.includes(name)) return;
    const message = `unknown executor "${name}" (built in: ${EXECUTOR_NAMES.join(', ')}); set command to run your own`;
    refuse(context, ['name'], message);
  });

/** A task's component receives `TaskKeys` or `FleetTaskKeys`. The host applies the other keys. */
export const Task = z
  .strictObject({
    ...TaskKeys.shape,
    ...FleetTaskKeys.shape,
    ...OfferKeys.shape,
    ...Process.shape,
    /** The default number of retries for a job that sets none. */
    retries: z.int().min(0).max(MAX_RETRIES).optional(),
    /** Whether the host's gateway may run this task. */
    offer: z.boolean('must be true or false, without quotes').optional(),
  })
  .superRefine((block, context) => {
    for (const [key, message] of taskProblems(block)) refuse(context, [key], message);
    for (const [key, reason] of STOP_SIGNAL_CONFLICTS)
      if (block.stop_signal !== undefined && block[key])
        refuse(context, ['stop_signal'], `does not work with ${key}, because ${reason}; remove one of the two keys`);
    if (block.gateway !== undefined) return;
    if (block.command.length === 0) return refuse(context, ['command'], COMMAND_RULE);
    for (const [key, message] of definitionFaults(block)) refuse(context, [key], message);
  });

/** The `[commands]` table, which configures the jobs of `submit -- COMMAND`. */
export const Commands = z.strictObject({
  enabled: z.boolean().default(true),
  /** How many commands without `--uses` may run at once. */
  concurrency: z.int().min(1).max(64).default(1),
  cpu_priority: Process.shape.cpu_priority,
});

export const Watch = WatchKeys.superRefine((watch, context) => {
  for (const [key, message] of combinationFaults(watch)) refuse(context, key === '' ? [] : [key], message);
});

interface Origin {
  /** The file of `config.d` that has the table, if any. */
  readonly definedIn?: string;
}

export type ProcessConfig = z.infer<typeof Process> & Origin;
export type ExecutorConfig = z.infer<typeof Executor> & Origin;
export type TaskConfig = z.infer<typeof Task> & Origin;

interface WorkTables {
  readonly broker: { readonly enabled: boolean };
  readonly resources: ResourceTable;
  readonly executor: readonly ExecutorConfig[];
  readonly task: readonly TaskConfig[];
  readonly watch: readonly WatchConfig[];
}

/** Checks what no table can check alone: that resources exist and can be enforced, and that task names are unique. */
export function checkReferences(tables: WorkTables, context: z.RefinementCtx): void {
  const { resources, task, broker } = tables;
  for (const table of ['executor', 'task', 'watch'] as const) {
    for (const [at, { uses }] of tables[table].entries()) {
      const fault = usesProblem(uses, resources);
      if (fault !== undefined) refuse(context, [table, at, 'uses'], fault);
    }
  }
  checkPlaceholders(tables, context);
  for (const [at, { name }] of task.entries()) {
    const first = task.findIndex((other) => other.name === name);
    if (first < at) refuse(context, ['task', at, 'name'], `task[${first}] has the same name`);
  }
  if (!broker.enabled && tables.executor.some(({ timeout_sec }) => timeout_sec !== undefined))
    refuse(context, ['broker', 'enabled'], "must be true for an executor's timeout_sec: the broker enforces it");
  const hasRules =
    Object.keys(resources).length > 0 ||
    [...tables.executor, ...task].some(({ uses }) => usesFoundCards(uses, resources)) ||
    [...tables.executor, ...task].some(
      (block) => block.exclusive || block.ignore_pause || 'max_silence_sec' in block || 'retries' in block,
    );
  if (hasRules && !broker.enabled) {
    const message =
      'must be true for resources, exclusive, ignore_pause, max_silence_sec and retries: the broker enforces them';
    refuse(context, ['broker', 'enabled'], message);
  }
}

function checkPlaceholders({ resources, task, executor }: WorkTables, context: z.RefinementCtx): void {
  const check = (problem: string | undefined, ...path: (string | number)[]): void => {
    if (problem !== undefined) refuse(context, path, problem);
  };
  for (const [at, { command, outputs = [], env }] of task.entries()) {
    check(placeholderProblem(command, resources), 'task', at, 'command');
    check(placeholderProblem(outputs, resources), 'task', at, 'outputs');
    for (const [name, value] of Object.entries(env))
      check(placeholderProblem([value], resources), 'task', at, 'env', name);
  }
  for (const [at, { env, resident, uses, command = [], args }] of executor.entries()) {
    for (const [name, value] of Object.entries(env)) {
      const problem = resident ? residentProblem([value], uses, resources) : processVariableProblem(value, resources);
      check(problem, 'executor', at, 'env', name);
    }
    if (resident) check(residentProblem([...command, ...args], uses, resources), 'executor', at, 'command');
  }
}

function refuse(context: z.RefinementCtx, path: (string | number)[], message: string): void {
  context.addIssue({ code: 'custom', path, message });
}

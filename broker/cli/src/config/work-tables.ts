/** Defines the tables that say what a host runs: executors, tasks, queued commands and watched folders. */

import { commandTaskProblem } from '@reelhost/daemon/tasks/command-task';
import { readStdinPlaceholder, STDIN_RULE } from '@reelhost/daemon/tasks/job-placeholders';
import { TASK_STOP_SIGNALS } from '@reelhost/daemon/tasks/task-process';
import { MAX_RETRIES } from '@reelhost/protocol';
import { Argument, Gateway, TimeoutSec, Uses } from '@reelhost/daemon/tasks/common-keys';
import { z } from 'zod';
import { executorProblems, InputLimitKeys, Inputs, Labels, taskProblems } from './fleet-keys.js';
import { EXECUTOR_NAMES } from './handover.js';
import { OfferArgs } from './offer-args.js';
import {
  placeholderProblem,
  processVariableProblem,
  type ResourceTable,
  residentProblem,
  usesProblem,
} from './resource-table.js';
import { combinationFaults } from './watch-settings.js';
import { type WatchConfig, WatchKeys } from './watch-table.js';

const DAY_SEC = 86_400;


const Variable = z.string().regex(/^[A-Za-z_][A-Za-z0-9_]*$/, 'is not a valid variable name');
const Env = z.record(Variable, Argument);
const COMMAND = 'must be a list of the program and its arguments, such as ["whisper", "{file}"]; there is no shell';

const SANDBOX = 'must be true, false or a table such as { read = ["~/.cache/whisper"] }';
const NO_SANDBOX =
  'an [[executor]] cannot be confined: through its socket it could queue an unconfined task and read the result; use a [[task]]';
const MEMORY = 'must be a number of GiB above 0, such as 0.5';
const STOP_SIGNAL = `must be one of "${TASK_STOP_SIGNALS.join('", "')}"`;
const NO_STOP_SIGNAL = 'applies only to a [[task]]; an executor gets SIGTERM when its stop_sec begins';
const OWN_CONCURRENCY =
  'an executor with a command sets its slots itself, as in Executor(max_concurrency=4); remove this key, or use count for more processes';
/** The keys that cannot be combined with `stop_signal`, each with the reason. */
const STOP_SIGNAL_CONFLICTS = [
  ['sandbox', 'a sandbox discards what an interrupted job has saved'],
  ['gateway', 'the program runs on another host'],
  ['offer', "a gateway's job starts afresh after an interruption"],
] as const;

const Sandbox = z.union([z.boolean(), z.strictObject({ read: z.array(Argument.min(1)).default([]) })], SANDBOX);

/** The keys that `[[executor]]` and `[[task]]` share. */
const Process = z.object({
  env: Env.default({}),
  pass_env: z.array(z.string()).default([]),
  working_dir: Argument.optional(),
  /** How long running jobs may go on after SIGTERM. */
  stop_sec: z.int().min(1).max(DAY_SEC).default(10),
  timeout_sec: TimeoutSec.optional(),
  /** The memory limit for the whole process tree of a task's job, or of an executor. */
  max_memory_gib: z
    .number(MEMORY)
    .positive(MEMORY)
    .lt(2 ** 20, MEMORY)
    .optional(),
  uses: Uses.default({}),
  exclusive: z.boolean().default(false),
  ignore_pause: z.boolean().default(false),
  /** Overrides `[guest] priority`. */
  cpu_priority: z.enum(['normal', 'low', 'lowest']).optional(),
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
    offer_args: OfferArgs.optional(),
    /** The arguments of the offered tasks whose values are paths. */
    inputs: Inputs.optional(),
    ...InputLimitKeys.shape,
    /**
     * Whether the gateway's jobs of the offered tasks count as idempotent, even if the executor does not declare that.
     */
    idempotent: z.boolean().optional(),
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

export const Task = z
  .strictObject({
    name: z.string(),
    /** The program and its arguments. Empty if `gateway` is set. */
    command: z.array(Argument, COMMAND).min(1).default([]),
    /** Values of the placeholders that a job omits. */
    defaults: z.record(z.string(), z.unknown()).optional(),
    concurrency: z.int().min(1).max(64).default(1),
    max_stdout_bytes: z.int().min(0).max(524_288).optional(),
    idempotent: z.boolean().optional(),
    /** The default number of retries for a job that sets none. */
    retries: z.int().min(0).max(MAX_RETRIES).optional(),
    stdin: z
      .string(STDIN_RULE)
      .refine((text) => readStdinPlaceholder(text) !== undefined, STDIN_RULE)
      .optional(),
    /** The variables that `submit --env` may set, beside those of `pass_env`. */
    allow_env: z.array(Variable).default([]),
    /** The arguments whose values are paths that the program reads. */
    inputs: Inputs.optional(),
    ...InputLimitKeys.shape,
    outputs: z.array(Argument, 'must be an array of paths, such as ["{name}.txt"]').optional(),
    /** Without this key the task runs unconfined, but is not offered, and `doctor` may suggest a sandbox. */
    sandbox: Sandbox.optional(),
    /** Whether an output from a sandbox or a fleet may replace a file. By default it may, with a warning. */
    replace: z.boolean('must be true or false, without quotes').optional(),
    /** The limit on a job's processes and threads. */
    max_processes: z.int().min(1).max(4_194_304).optional(),
    /** The signal that the program receives at the start of its `stop_sec` grace period. Its children do not get it. */
    stop_signal: z.enum(TASK_STOP_SIGNALS, STOP_SIGNAL).optional(),
    /** Whether the host's gateway may run this task. */
    offer: z.boolean('must be true or false, without quotes').optional(),
    offer_args: OfferArgs.optional(),
    ...Gateway.shape,
    /** Only a host with all these labels gets the task's jobs. */
    labels: Labels.optional(),
    /** The limit on the total size of the files that a job gets back from the fleet. */
    max_output_bytes: z.int().min(1).optional(),
    ...Process.shape,
  })
  .superRefine((block, context) => {
    const { name, command, outputs, gateway } = block;
    for (const [key, message] of taskProblems(block)) refuse(context, [key], message);
    for (const [key, reason] of STOP_SIGNAL_CONFLICTS)
      if (block.stop_signal !== undefined && block[key])
        refuse(context, ['stop_signal'], `does not work with ${key}, because ${reason}; remove one of the two keys`);
    if (gateway !== undefined) return;
    if (block.replace === false && !block.sandbox)
      refuse(context, ['replace'], 'needs sandbox or gateway, because an unconfined program writes its files itself');
    if (command.length === 0) return refuse(context, ['command'], COMMAND);
    const problem = commandTaskProblem(name, command, outputs);
    if (problem !== undefined) refuse(context, [problem.key], problem.message);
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

export type ProcessConfig = z.infer<typeof Process>;
export type ExecutorConfig = z.infer<typeof Executor>;
export type TaskConfig = z.infer<typeof Task>;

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

/**
 * Defines the keys of a `[[task]]` that its component receives. The settings' types derive from them, so a new key
 * reaches the component without a further list. The keys that the host itself applies are in the CLI's work-tables.ts.
 */
import { z } from 'zod';
import { TASK_STOP_SIGNALS } from './command-task.js';
import { Argument, Gateway, InputLimitKeys, Inputs, TimeoutSec } from './common-keys.js';
import { readStdinPlaceholder, STDIN_RULE } from './job-placeholders.js';

export const COMMAND_RULE =
  'must be a list of the program and its arguments, such as ["whisper", "{file}"]; there is no shell';
const SANDBOX = 'must be true, false or a table such as { read = ["~/.cache/whisper"] }';
const MEMORY = 'must be a number of GiB above 0, such as 0.5';
const LABELS = 'must be a list of labels that hosts have under [bridge], such as ["speed=fast"]';
/** A task's labels have the same limits as a host's. */
const MAX_LABELS = 64;
const MAX_LABEL_BYTES = 100;

const Labels = z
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

const Variable = z.string().regex(/^[A-Za-z_][A-Za-z0-9_]*$/, 'is not a valid variable name');

export const SandboxKeys = z.strictObject({ read: z.array(Argument.min(1)).default([]) });

/** The keys that say how a task's program or an `[[executor]]` is started. */
export const LaunchKeys = z.object({
  env: z.record(Variable, Argument).default({}),
  pass_env: z.array(z.string()).default([]),
  working_dir: Argument.optional(),
  /** The memory limit for the whole process tree of a task's job, or of an executor. */
  max_memory_gib: z
    .number(MEMORY)
    .positive(MEMORY)
    .lt(2 ** 20, MEMORY)
    .optional(),
  /** Overrides `[guest] priority`. */
  cpu_priority: z.enum(['normal', 'low', 'lowest']).optional(),
});

/** The keys that a task with `gateway` cannot have, because another host runs its program. */
export const ProgramKeys = z.object({
  /** The program and its arguments. Empty if `gateway` is set. */
  command: z.array(Argument, COMMAND_RULE).min(1).default([]),
  ...LaunchKeys.shape,
  /** The variables that `submit --env` may set, beside those of `pass_env`. */
  allow_env: z.array(Variable).default([]),
  stdin: z
    .string(STDIN_RULE)
    .refine((text) => readStdinPlaceholder(text) !== undefined, STDIN_RULE)
    .optional(),
  outputs: z.array(Argument, 'must be an array of paths, such as ["{name}.txt"]').optional(),
  max_stdout_bytes: z.int().min(0).max(524_288).optional(),
  /** Without this key the task runs unconfined, but is not offered, and `doctor` may suggest a sandbox. */
  sandbox: z.union([z.boolean(), SandboxKeys], SANDBOX).optional(),
  /** The limit on a job's processes and threads. */
  max_processes: z.int().min(1).max(4_194_304).optional(),
});

/** The keys that only a task with `gateway` can have. */
export const GatewayKeys = z.object({
  ...Gateway.shape,
  /** Only a host with all these labels gets the task's jobs. */
  labels: Labels.optional(),
  /** The limit on the total size of the files that a job gets back from the fleet. */
  max_output_bytes: z.int().min(1).optional(),
});

const JobKeys = z.object({
  name: z.string(),
  /** Values of the placeholders that a job omits. */
  defaults: z.record(z.string(), z.unknown()).optional(),
  /** By default 1, or for a task that uses found cards, as many as those allow. */
  concurrency: z.int().min(1).max(64).optional(),
  timeout_sec: TimeoutSec.optional(),
  /** The arguments whose values are paths that the program reads. */
  inputs: Inputs.optional(),
  /** Whether an output from a sandbox or a fleet may replace a file. By default it may, with a warning. */
  replace: z.boolean('must be true or false, without quotes').optional(),
});

/** The keys that a task receives if it runs its program on this host. */
export const TaskKeys = z.object({
  ...JobKeys.shape,
  ...ProgramKeys.shape,
  idempotent: z.boolean().optional(),
  ignore_pause: z.boolean().default(false),
  /** The signal that the program receives at the start of its `stop_sec` grace period. Its children do not get it. */
  stop_signal: z.enum(TASK_STOP_SIGNALS, `must be one of "${TASK_STOP_SIGNALS.join('", "')}"`).optional(),
});

/** The keys that a task with `gateway` receives. */
export const FleetTaskKeys = z.object({ ...JobKeys.shape, ...GatewayKeys.shape, ...InputLimitKeys.shape });

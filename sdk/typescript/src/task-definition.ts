/** Declares the types of a task and its handler, and builds the task's declaration for the broker. */
import type { JsonObject } from '@reelhost/protocol';
import type { JsonInput } from './core/json-text.js';
import { TaskError } from './errors.js';
import type { TaskContext } from './task-context.js';

/**
 * Runs one job. What it returns is the result: undefined becomes null, `RawJson` is sent as it is, and half a surrogate
 * pair in a text becomes U+FFFD. What JSON cannot carry (NaN, a Map, a BigInt) fails the job as `result_invalid` with
 * its path. What the handler throws is the failure.
 *
 * The connection shares the handler's thread. A handler that computes for seconds without `await` delays cancels and
 * answers to the broker: use a worker thread.
 */
// biome-ignore lint/suspicious/noExplicitAny: results are checked at run time, and callers of a handler read them as JSON
export type TaskHandler = (args: JsonObject, context: TaskContext) => any;

/** What an executor declares to the broker about a task. */
export interface TaskDeclaration {
  /** Any facts about the task on this executor, at most 16 KiB of JSON. */
  readonly attributes?: JsonInput;
  /**
   * The only values of `args.op` that this executor serves. The broker gives these ops to nobody else. Default: all that
   * no other executor lists.
   */
  readonly ops?: readonly string[];
  /**
   * `host` means that all state of a session is in its directory, and `pinned` that its jobs must run in one executor
   * process. The default is `pinned`, but a task with `ops` always uses `host`.
   */
  readonly sessions?: 'host' | 'pinned';
  /** Every job of this task may be run again after an interruption. */
  readonly idempotent?: boolean;
  /** The values of `args.op` whose jobs may be run again. */
  readonly idempotentOps?: readonly string[];
}

/** A task and its declaration. */
export interface TaskDefinition extends TaskDeclaration {
  readonly handler: TaskHandler;
  /** Ends a job as `timeout` after this time, even if its producer allows more. */
  readonly maxTimeoutMs?: number | undefined;
}

/** A task whose arguments have a type. */
export interface TypedTask<Args> extends TaskDeclaration {
  /** Checks the arguments, e.g. `schema.parse` of zod. What it throws fails the job as `invalid_args`. */
  parse(args: JsonObject): Args;
  run(args: Args, context: TaskContext): ReturnType<TaskHandler>;
}

/** Makes a task that checks its arguments before it runs. Without `parse`, as JavaScript allows, `run` gets them as they are. */
export function task<Args>({ parse = (args) => args as Args, run, ...declaration }: TypedTask<Args>): TaskDefinition {
  return { ...declaration, handler: (args, context) => run(checked(parse, args), context) };
}

function checked<Args>(parse: (args: JsonObject) => Args, args: JsonObject): Args {
  try {
    return parse(args);
  } catch (error) {
    if (error instanceof TaskError) throw error;
    throw new TaskError('invalid_args', problemOf(error), { cause: error });
  }
}

/** Names the first wrong field, if the error lists issues as zod and other libraries do. */
function problemOf(error: unknown): string {
  const { issues } = Object(error) as { issues?: readonly { message?: unknown; path?: readonly unknown[] }[] };
  const issue = Array.isArray(issues) ? issues[0] : undefined;
  if (issue === undefined) return error instanceof Error ? error.message : String(error);
  return `${['args', ...(issue.path ?? [])].join('.')}: ${issue.message}`;
}

/** Wraps a bare handler in a definition, and returns a definition unchanged. */
export function taskDefinition(given: TaskHandler | TaskDefinition): TaskDefinition {
  return typeof given === 'function' ? { handler: given } : given;
}

/** Builds a task's entry in the `declarations` of a `register_tasks` message. */
export function taskDeclaration({ attributes, ops, sessions, idempotent, idempotentOps }: TaskDefinition): JsonObject {
  return {
    ...(attributes === undefined ? {} : { attributes }),
    ...(ops === undefined ? {} : { ops: [...ops] }),
    ...(sessions === undefined ? {} : { sessions }),
    ...(idempotent === undefined ? {} : { idempotent }),
    ...(idempotentOps === undefined ? {} : { idempotent_ops: [...idempotentOps] }),
  };
}

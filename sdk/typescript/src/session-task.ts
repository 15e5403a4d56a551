/**
 * Adds single ops to the media sessions of a gateway. Other executors serve the other ops of these sessions. See "Ops
 * have owners" and "Behind the gateway" in docs/reference/local-protocol.md.
 */
import { type JsonObject, readSessionOrder, type SessionOrder } from '@reelhost/protocol';
import { TaskError } from './errors.js';
import { type TaskDefinition, type TaskHandler, taskDefinition } from './task-definition.js';

/**
 * The implementation of one op. Its handler receives only the op's own arguments (`args.args` of the job), and returns
 * an object.
 */
export type SessionOp = TaskHandler | TaskDefinition;

/** The ops of each job type, e.g. `{ 'video.compile': { waveform } }`. */
export type SessionOps = Readonly<Record<string, Readonly<Record<string, SessionOp>>>>;

/** A task that serves only these ops. @throws TypeError for `close`, which the protocol reserves */
export function sessionTask(ops: Readonly<Record<string, SessionOp>>): TaskDefinition {
  if (Object.hasOwn(ops, 'close')) {
    throw new TypeError('the op "close" ends the session and belongs to the protocol; choose another name');
  }
  const definitions = new Map(Object.entries(ops).map(([name, op]) => [name, taskDefinition(op)]));
  return {
    ops: [...definitions.keys()],
    idempotentOps: [...definitions].filter(([, op]) => op.idempotent === true).map(([name]) => name),
    async handler(args, context) {
      const order = readSessionOrder(args);
      if (typeof order === 'string') throw new TaskError('invalid_args', order);
      const op = definitions.get(order.op);
      if (op === undefined) {
        throw new TaskError('unsupported_op', `this executor does not serve the op "${order.op.slice(0, 64)}"`);
      }
      return await op.handler(argsOf(order), context);
    },
  };
}

function argsOf({ args }: SessionOrder): JsonObject {
  if (typeof args === 'object' && args !== null && !Array.isArray(args)) return args;
  throw new TaskError('invalid_args', 'args.args: must be an object');
}

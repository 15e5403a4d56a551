/**
 * Reads and writes session orders. A session order is the request to run one op, and forms the `args` of every job that
 * a bridge enqueues for a session executor. See "Behind the gateway" in docs/reference/local-protocol.md.
 *
 * The bridge writes the order as text, so that the op's own arguments and the session's spec arrive byte for byte.
 */
import { type JsonValue, quote } from './json/raw.js';

/** The task key under which executors serve a gateway's job type. */
export function sessionTaskKey(jobType: string): string {
  return `reelbolt.${jobType}.v1`;
}

/** The inverse of {@link sessionTaskKey}; undefined for any other task. */
export function jobTypeOfTask(task: string): string | undefined {
  return /^reelbolt\.(.+)\.v1$/.exec(task)?.[1];
}

/** The request to run one op, as its executor reads it. */
export interface SessionOrder {
  /** Name of the op, e.g. `stage`. */
  readonly op: string;
  /** The op's arguments; `{}` when the order has none. */
  readonly args: JsonValue;
  /** The gateway's id of the op, for logs. */
  readonly opId: string | undefined;
  /** The gateway's id of the job, for logs. */
  readonly jobId: string | undefined;
  readonly session: {
    readonly id: string | undefined;
    /** Absolute path of the session's directory. */
    readonly dir: string;
    /** The session's parameters, whose shape depends on the job type. */
    readonly spec: JsonValue;
    /** Largest object the session may publish, in bytes; undefined: no limit. */
    readonly maxOutputBytes: number | undefined;
  };
}

/** The input of {@link writeSessionOrder}. `argsText` and `specText` are the JSON texts of objects. */
export interface SessionOrderParts {
  readonly op: string;
  readonly argsText: string;
  readonly opId: string;
  readonly jobId: string;
  /**
   * Set if the op asks to run an offered task and comes from a reelhost gateway. The executor refuses to run an offered
   * task without this flag.
   */
  readonly ownGateway?: boolean | undefined;
  readonly session: {
    readonly id: string;
    readonly dir: string;
    readonly specText: string;
    /** The size of the largest object that the session may publish, or null for no limit. */
    readonly maxOutputBytes: number | null;
    readonly idleTimeoutSec: number;
  };
}

/** Writes an order as JSON text. */
export function writeSessionOrder({ op, argsText, opId, jobId, ownGateway, session }: SessionOrderParts): string {
  const { id, dir, specText, maxOutputBytes, idleTimeoutSec } = session;
  const limits = `{"maxOutputBytes":${maxOutputBytes},"idleTimeoutSec":${idleTimeoutSec}}`;
  const sessionText = `{"id":${quote(id)},"dir":${quote(dir)},"spec":${specText},"limits":${limits}}`;
  return `{"op":${quote(op)},"args":${argsText},"opId":${quote(opId)},"jobId":${quote(jobId)},"session":${sessionText}${ownGateway ? ',"ownGateway":true' : ''}}`;
}

/**
 * Reads the `args` of a job as an order. Only `op` and `session.dir` must be there. Returns an error message if the
 * value is not an order.
 */
export function readSessionOrder(value: JsonValue): SessionOrder | string {
  const order = members(value);
  const session = members(order?.['session']);
  const limits = members(session?.['limits'] ?? {});
  if (order === undefined || session === undefined) return 'args: an order has the members op, args and session';
  const { op } = order;
  const { dir } = session;
  if (typeof op !== 'string') return 'args.op: must be a string';
  if (typeof dir !== 'string') return 'args.session.dir: must be a string';
  const maxOutputBytes = limits?.['maxOutputBytes'] ?? undefined;
  if (
    limits === undefined ||
    (maxOutputBytes !== undefined && !(typeof maxOutputBytes === 'number' && maxOutputBytes > 0))
  )
    return 'args.session.limits: maxOutputBytes must be a positive number or null';
  return {
    op,
    args: order['args'] ?? {},
    opId: text(order['opId']),
    jobId: text(order['jobId']),
    session: { id: text(session['id']), dir, spec: session['spec'] ?? {}, maxOutputBytes },
  };
}

function members(value: JsonValue | undefined): Readonly<Record<string, JsonValue>> | undefined {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? value : undefined;
}

function text(value: JsonValue | undefined): string | undefined {
  return typeof value === 'string' ? value : undefined;
}

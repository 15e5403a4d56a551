/**
 * Forwards an op to the gateway to which the session's runner is connected (specification: Session ops; replicas). An
 * op makes at most one hop. If that gateway is unreachable or does not have the runner, this one reads the session's
 * row again, because a runner reconnects within seconds. The same opId then goes to the runner's new gateway.
 */

import type { Context } from '../context.js';
import { routeOf } from '../core/op-route.js';
import { type HttpAnswer, HttpError, type HttpRequest } from '../http/http-answer.js';
import type { Peers } from '../http/peers.js';
import type { Runners } from '../runners/runners.js';
import type { Availability } from '../store/availability.js';
import type { OpAsk, OpOutcome, Ops } from './ops.js';

/** Marks an op that another gateway forwarded. It is not forwarded again. */
const FORWARDED_HEADER = 'x-reelbolt-forwarded';
/** The HTTP status with which a gateway refuses a forwarded op, because the runner is connected to another gateway. */
const NOT_MINE = 421;
const LOOK_AGAIN_MS = 500;

export interface ForwardingParts extends Context {
  readonly runners: Runners;
  readonly availability: Availability;
  readonly ops: Ops;
  readonly peers: Peers;
}

/**
 * Runs an op at this gateway, or forwards it to the gateway to which the session's runner is connected.
 * @throws {HttpError} 404, 421 or 502
 */
export async function runWhereItIs(
  parts: ForwardingParts,
  ask: OpAsk,
  request: HttpRequest,
): Promise<Exclude<OpOutcome, { kind: 'moved' }> | HttpAnswer> {
  const { store, clock, ops, limits, runners, availability } = parts;
  const isForwarded = request.headers[FORWARDED_HEADER] !== undefined;
  let unreachableSince: number | undefined;
  for (let isFirst = true; ; isFirst = false) {
    if (ask.signal.aborted) return { kind: 'timeout', opId: ask.opId };
    const inHand = runners.ofSession(ask.sessionId);
    if (inHand !== undefined) {
      const outcome = await ops.ask(ask, inHand.held.timeoutSec);
      if (outcome.kind !== 'moved') return outcome;
    }
    const [session] = await store.sessions.routes([ask.sessionId]);
    const route = routeOf(session, store.instance, availability.leasesOverAt);
    if (route.kind === 'unknown' || session === undefined) throw noSuchSession();
    if (route.kind === 'lost') return route;
    if (route.kind === 'here') {
      // Wait before a retry. The runner is disconnected or has just reconnected, so an immediate retry would have the
      // same result.
      if (!isFirst) await pause(parts, ask.signal);
      const outcome = await ops.ask(ask, session.timeoutSec);
      if (outcome.kind !== 'moved') return outcome;
      continue;
    }
    if (isForwarded) throw new HttpError(NOT_MINE, 'not_mine', `the runner is connected to ${route.instance}`);
    const sentAt = clock.now();
    const answer = await forwarded(parts, route, ask, request);
    if (answer !== undefined) return answer;
    // Start counting how long the other gateway has been unreachable. Restart the count if the failed request was open
    // for longer than the limit, because that does not show that the gateway was down all that time.
    if (unreachableSince === undefined || clock.now() - sentAt > limits.ownerAwayMs) unreachableSince = clock.now();
    if (clock.now() - unreachableSince >= limits.ownerAwayMs) {
      throw new HttpError(502, 'session_owner_unreachable', `the gateway ${route.instance} cannot be reached`, {
        owner: route.instance,
      });
    }
    await pause(parts, ask.signal);
  }
}

export function noSuchSession(): HttpError {
  return new HttpError(404, 'session_not_found', 'no such session was ever opened; do not retry');
}

async function pause({ clock }: ForwardingParts, signal: AbortSignal): Promise<void> {
  await new Promise<void>((resolve) => {
    clock.at(clock.now() + LOOK_AGAIN_MS, resolve);
    signal.addEventListener('abort', () => resolve(), { once: true });
  });
}

/** Forwards an op, and returns the other gateway's response unchanged, or undefined if the op must be routed again. */
async function forwarded(
  parts: ForwardingParts,
  { instance, address }: { readonly instance: string; readonly address: string | null },
  ask: OpAsk,
  request: HttpRequest,
): Promise<HttpAnswer | undefined> {
  if (address === null) return undefined;
  try {
    const path = `/sessions/${encodeURIComponent(ask.sessionId)}/ops`;
    const response = await parts.peers.call({ instance, address }, path, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        [FORWARDED_HEADER]: parts.store.instance,
      },
      // Always send the opId, because a retry at another gateway must use the same one.
      body: `${JSON.stringify({ ...request.body, opId: ask.opId, args: undefined }).slice(0, -1)},"args":${ask.args.text}}`,
      signal: ask.signal,
    });
    const text = await response.text();
    return response.status === NOT_MINE || response.status === 503 ? undefined : { status: response.status, text };
  } catch {
    return undefined;
  }
}

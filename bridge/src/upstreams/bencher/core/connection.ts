/** Dials, notices a dead connection, and backs off within the server's rate limit. */

import { type RunnerMessage, writeRunnerMessage } from '@reelhost/bencher-protocol';
import { backoffMs } from '@reelhost/daemon/backoff';
import { between, redialMs } from '../../../core/back-off.js';
import { dropped } from './outbox.js';
import { isInPoll, log, openLink, type Problem, type StepContext } from './state.js';

const CONNECT_MS = 20_000;
const CLOSE_MS = 1_000;
/** How long the runner waits for a pong, or for the answer to a poll whose timeout has passed. */
const SILENCE_MS = 30_000;
/**
 * The timeout for an ack. It equals the server's default heartbeat timeout. Giving up sooner would not help, because a
 * new connection cannot resume a job.
 */
const REPLY_MS = 90_000;
/** Limits how often the runner connects. Bencher Cloud allows 16 times a minute, 256 an hour and 4,096 a day. */
const BUDGET = { burst: 10, everyMs: 22_000 };
const REFUSED = { firstMs: 5_000, maxMs: 300_000 };
const UPDATE_MS = 300_000;

export const REFUSAL =
  'the server refuses this runner: its key is wrong or rotated, or it is unknown, archived or rate-limited';
export const REFUSAL_FIX = 'check the runner name and its key; a changed key file needs no restart';

export function send(context: StepContext, message: RunnerMessage): void {
  context.effects.push({ kind: 'send', generation: context.state.generation, text: writeRunnerMessage(message) });
}

export function dialWhenDue({ state, now, effects }: StepContext): void {
  if (state.link.phase !== 'down' || now < state.link.dialAt) return;
  state.generation += 1;
  state.link = { phase: 'dialling', by: now + CONNECT_MS };
  effects.push({ kind: 'dial', generation: state.generation });
}

export function upgraded({ state, now, effects }: StepContext, skewMs: number | null): void {
  state.skewMs = skewMs;
  state.budgetAt = Math.max(state.budgetAt, now) + BUDGET.everyMs;
  state.link = { phase: 'proving', by: now + CONNECT_MS };
  effects.push({ kind: 'ping', generation: state.generation });
}

/**
 * Records that the server is alive. The first pong or message proves that the server has accepted the runner's key, so
 * the link then counts as open.
 */
export function frameReceived(context: StepContext): void {
  const { state, now } = context;
  const link = openLink(state);
  if (link !== null) link.lastSeenAt = now;
  if (state.link.phase !== 'proving') return;
  state.link = {
    phase: 'idle',
    openedAt: now,
    server: null,
    lookup: { requests: 0, dueAt: now },
    pending: [],
    claimedJob: '',
    lastSeenAt: now,
    nextHeartbeatAt: now,
    polledAt: Number.NEGATIVE_INFINITY,
  };
  state.problem = null;
  state.refusals = 0;
  log(context, 'info', 'link.open', { runnerId: state.settings.runner });
}

export function closed(context: StepContext, code: number, reason: string): void {
  const { state } = context;
  if (state.link.phase === 'closing') return disconnect(context, null, 0);
  if (state.link.phase === 'proving' && code !== 1001) {
    const waitMs = backoffMs(REFUSED, state.refusals);
    state.refusals += 1;
    return disconnect(context, { state: 'refused', reason: REFUSAL }, between([waitMs / 2, waitMs], context.random));
  }
  lost(context, `the connection to the server ended (${`${code} ${sanitize(reason)}`.trim()})`);
}

export function lost(context: StepContext, reason: string, atLeastMs = 0): void {
  const { state, random } = context;
  const waitMs = redialMs(state.failures, random, state.outbox.size > 0 || state.job !== null);
  state.failures += 1;
  disconnect(context, { state: 'reconnecting', reason }, Math.max(waitMs, atLeastMs));
}

export function updateOffered(context: StepContext, version: string): void {
  const reason = `the server offers runner update ${sanitize(version)} instead of jobs; reelhost never installs it`;
  disconnect(context, { state: 'update_offered', reason }, UPDATE_MS);
}

export function closeGracefully({ state, now, effects }: StepContext, reason: string): void {
  effects.push({ kind: 'closeLink', generation: state.generation, code: 1000, reason });
  state.link = { phase: 'closing', by: now + CLOSE_MS };
}

export function expire(context: StepContext): void {
  const { link } = context.state;
  if (context.now <= deadlineOf(context)) return;
  if (link.phase === 'closing') disconnect(context, null, 0);
  else lost(context, 'the server does not answer');
}

function deadlineOf({ state: { link, settings } }: StepContext): number {
  if (link.phase === 'down') return Number.POSITIVE_INFINITY;
  if ('by' in link) return link.by;
  const [oldest] = link.pending;
  if (oldest !== undefined) return oldest.sentAt + REPLY_MS;
  if (link.phase === 'executing') return link.lastSeenAt + REPLY_MS;
  const pollEnd = isInPoll(link) ? link.polledAt + settings.pollTimeoutSec * 1_000 : link.lastSeenAt;
  return Math.min(link.lastSeenAt, pollEnd) + SILENCE_MS;
}

function disconnect(context: StepContext, problem: Problem | null, waitMs: number): void {
  const { state, now } = context;
  const dialAt = Math.max(now + waitMs, state.budgetAt - BUDGET.burst * BUDGET.everyMs);
  if (problem !== null && problem.reason !== state.problem?.reason) {
    const reason = problem.state === 'refused' ? `${REFUSAL}; ${REFUSAL_FIX}` : problem.reason;
    log(context, problem.state === 'reconnecting' ? 'warn' : 'error', `link.${problem.state}`, { reason });
  }
  for (const pending of openLink(state)?.pending ?? [])
    if (pending.kind !== 'liveness') dropped(context, pending.delivery, now - pending.sentAt);
  if (problem !== null) log(context, 'info', 'link.redial', { waitMs: Math.round(dialAt - now) });
  context.effects.push({ kind: 'destroyLink', generation: state.generation });
  state.problem = problem;
  state.link = { phase: 'down', dialAt };
}

/** Shortens a text from the server, and makes it safe for a terminal. */
function sanitize(text: string): string {
  return text.slice(0, 64).replace(/[^\x20-\x7e]/g, '?');
}

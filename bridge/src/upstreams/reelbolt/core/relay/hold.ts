/**
 * The relay's hold at the broker. All requests share one, but each asks for it, and the broker says no as soon as a job
 * waits. So overlapping requests cannot starve a job. Without `uses` the hold still keeps exclusive jobs apart.
 */
import type { HoldState } from '../../../../core/work.js';
import { log, type Turn } from '../turn.js';
import { failCall } from './call-ends.js';
import { type Call, callOf, needsHold, type Relay } from './relay-state.js';

/** The hold of a frozen bridge ends this long after its last request would have. */
const MARGIN_MS = 5_000;
/** The ticket of a question that no call waits for. */
const NO_CALL = 0;

export function askHold({ now, orders }: Turn, relay: Relay, ticket: number): void {
  const { uses, units } = relay.settings;
  const deadlines = [...relay.calls.values()].filter(needsHold).map(({ deadline }) => deadline);
  const timeoutMs = Math.round(Math.max(now, ...deadlines) - now) + MARGIN_MS;
  relay.mayHold = true;
  orders.push({ kind: 'takeHold', ticket, request: { name: 'model relay', uses, units, timeoutMs } });
}

export function holdAnswered(turn: Turn, relay: Relay, ticket: number, state: HoldState, message: string): void {
  if (state === 'refused') {
    // The broker counts no hold of ours, so a job may have the resources.
    for (const call of running(relay)) failCall(turn, relay, call, { code: 'busy', message });
  }
  const call = callOf(relay, ticket);
  if (call?.phase !== 'asking') return;
  if (state === 'held') return startCall(turn, call);
  if (state !== 'unsupported') return failCall(turn, relay, call, { code: 'busy', message });
  if (Object.keys(relay.settings.uses).length === 0) return startCall(turn, call);
  log(turn, 'error', 'model.hold_failed', { reason: message });
  failCall(turn, relay, call, { code: 'disabled', message });
}

export function startCall({ orders }: Turn, call: Call): void {
  const { number, route, body, isStream } = call;
  orders.push({ kind: 'callModel', call: number, path: route.path, body, isStream });
  call.phase = 'running';
  call.body = null;
}

/** A restarted broker counts the hold until it hears from us, whether we had it or not. */
export function brokerReturned(turn: Turn, relay: Relay): void {
  if (running(relay).length > 0) askHold(turn, relay, NO_CALL);
  else relay.mayHold = relay.lastNumber > 0;
}

export function releaseWhenDue({ now, orders }: Turn, relay: Relay): void {
  if (!relay.mayHold || now < relay.holdUntil || [...relay.calls.values()].some(needsHold)) return;
  relay.mayHold = false;
  orders.push({ kind: 'releaseHold' });
}

function running(relay: Relay): Call[] {
  return [...relay.calls.values()].filter((call) => needsHold(call) && call.phase === 'running');
}

/**
 * Manages the relay's hold, by which the broker keeps jobs off the resources that the model server uses. Even a hold
 * without resources keeps exclusive jobs from running at the same time.
 *
 * All model requests share one hold, but requests and jobs start in the order of their arrival. For that, each request
 * gets its own position in the broker's queue when it arrives, even if the model server is full. The broker grants the
 * hold only for the oldest waiting request, and only if no earlier job is waiting for the same resources.
 *
 * The broker pushes no updates, so the relay polls while a request waits. If the owner has set an unload command, the
 * relay also keeps the hold and polls while the model may be loaded. It runs the command before it releases the hold.
 */
import type { HoldState } from '../../../../core/work.js';
import { log, type StepContext } from '../step-context.js';
import { closeAbandoned, closeCall, failCall, SERVER_STOP_MS } from './call-ends.js';
import { type Call, callsIn, modelCalls, type Relay, serverLoad } from './relay-state.js';

const POLL_MS = 200;
/**
 * Added to the hold's timeout, beyond the longest time that the relayed requests and the unload command can take. The
 * timeout frees the resources if the bridge freezes.
 */
const MARGIN_MS = 5_000;
/** The unload command is killed after this time. */
const UNLOAD_TIMEOUT_MS = 30_000;
/**
 * A model that is unused for this long is unloaded. Otherwise the relay would keep its hold, and the host would never
 * count as idle.
 */
const UNLOAD_IDLE_MS = 300_000;

/** Unloads the model, releases the hold or asks for it, whichever is due. */
export function reconcileHold(context: StepContext, relay: Relay): void {
  const { state, now, effects } = context;
  const { hold } = relay;
  const isIdle = serverLoad(relay) === 0 && now >= hold.keepUntil;
  const isNeeded = callsIn(relay, 'waiting').length > 0;
  const isKept = isIdle && relay.model === 'loaded';
  if (isKept && (hold.isWanted || state.drain !== null || now >= relay.activeAt + UNLOAD_IDLE_MS)) {
    relay.model = 'unloading';
    effects.push({ kind: 'unloadModel', timeoutMs: UNLOAD_TIMEOUT_MS });
    return;
  }
  if (hold.question !== null) return;
  if (hold.mayExist && isIdle && relay.model === 'unloaded' && (hold.isWanted || !isNeeded)) {
    hold.mayExist = false;
    effects.push({ kind: 'releaseHold' });
  }
  const isUrgent = isNeeded && hold.blocker === null && hasCapacity(relay);
  const isDue = now >= hold.askAt && (isNeeded || isKept || hold.mustAsk);
  if (state.broker === 'ready' && (isUrgent || isDue)) requestHold(context, relay);
}

/**
 * Whether the model server can take another request. Ended requests that it still works on do not count, because
 * `startCall` aborts one when it needs the capacity.
 */
function hasCapacity(relay: Relay): boolean {
  return relay.model !== 'unloading' && modelCalls(relay).length < relay.settings.concurrency;
}

function waitersOf(relay: Relay): number[] {
  return callsIn(relay, 'waiting').map(({ number }) => number);
}

function requestHold({ now, effects }: StepContext, relay: Relay): void {
  const { hold, settings } = relay;
  const { uses, units } = settings;
  const deadlines = [...relay.calls.values()].map(({ deadline }) => deadline);
  const afterMs = SERVER_STOP_MS + UNLOAD_TIMEOUT_MS + MARGIN_MS;
  const timeoutMs = Math.round(Math.max(now, ...deadlines) - now) + afterMs;
  const waiters = waitersOf(relay);
  hold.tickets += 1;
  hold.question = { waiters };
  hold.mayExist = true;
  const request = { name: 'model relay', uses, units, timeoutMs, waiters };
  effects.push({ kind: 'takeHold', ticket: hold.tickets, request });
}

export function holdAnswered(
  context: StepContext,
  relay: Relay,
  ticket: number,
  state: HoldState,
  message: string,
): void {
  const { hold } = relay;
  if (hold.question === null || ticket !== hold.tickets) return;
  const { waiters } = hold.question;
  const isGranted = state === 'held';
  hold.question = null;
  hold.isWanted = state === 'wanted' || state === 'refused';
  hold.blocker = isGranted ? null : message;
  // If this hold request listed waiting model requests, send another one even if none waits any more. The broker keeps
  // a model request in its queue until a later hold request omits it.
  if (state !== 'unknown') hold.mustAsk = waiters.length > 0;
  if (state === 'refused') {
    // End the running calls, because the bridge has no hold and a job may be using the resources.
    for (const call of modelCalls(relay)) failCall(context, relay, call, { code: 'busy', message });
    closeAbandoned(context, relay);
    hold.mayExist = false;
  }
  for (const call of callsIn(relay, 'waiting')) {
    if (isGranted && call.number === waiters[0] && mayStart(context, relay, call)) startCall(context, relay, call);
  }
  const haveWaitersChanged = state !== 'unknown' && waitersOf(relay).join() !== waiters.join();
  hold.askAt = context.now + (haveWaitersChanged ? 0 : POLL_MS);
}

function mayStart(context: StepContext, relay: Relay, call: Call): boolean {
  const { state, now } = context;
  const isWanted = state.link.phase === 'open' && state.generation === call.generation && now < call.deadline;
  return isWanted && hasCapacity(relay);
}

export function startCall(context: StepContext, relay: Relay, call: Call): void {
  const { number, route, body, isStream } = call;
  const [abandoned] = relay.abandoned.keys();
  const isFull = route.method === 'POST' && serverLoad(relay) >= relay.settings.concurrency;
  if (isFull && abandoned !== undefined) closeCall(context, relay, abandoned);
  context.effects.push({ kind: 'callModel', call: number, path: route.path, body, isStream });
  call.phase = 'running';
  call.body = null;
  if (route.method === 'POST' && relay.settings.canUnload) relay.model = 'loaded';
}

/**
 * Handles the end of the unload command. The model counts as unloaded even after a failure, because there may still be
 * enough memory for a waiting job.
 */
export function unloaded(context: StepContext, relay: Relay, problem: string | null): void {
  relay.model = 'unloaded';
  relay.unloadProblem = problem;
  if (problem === null) log(context, 'info', 'model.unloaded');
  else log(context, 'warn', 'model.unload_failed', { reason: `the unload command of [model] ${problem}` });
}

/**
 * Makes the relay renew or release its hold after a reconnect to the broker. A restarted broker may have restored a
 * hold that the relay had already released, and would keep jobs off those resources.
 */
export function brokerReturned(relay: Relay): void {
  const { hold } = relay;
  hold.question = null;
  hold.askAt = 0;
  hold.mustAsk = serverLoad(relay) > 0;
  hold.mayExist = hold.tickets > 0;
}

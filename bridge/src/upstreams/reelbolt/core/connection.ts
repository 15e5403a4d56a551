/**
 * Manages the connection to the gateway: down → dialling → greeting → open → (closing) → down, or halted.
 *
 * Every event names the generation of its connection, and step.ts drops the events of older ones. A socket that stays
 * silent (`silentAt`, by default 45 s without jobs) is destroyed, not closed, because a frozen peer never answers a
 * close. The back-off is reset only after a connection has proved stable, or after this process has stalled.
 */
import {
  type Auth,
  CLOSE_CODES,
  compareVersions,
  MAX_PAYLOAD_BYTES,
  type Malformed,
  PROTOCOL_VERSION,
  printable,
  sameMajor,
  type Welcome,
} from '@reelhost/reelbolt-protocol';
import { between, redialMs } from '../../../core/back-off.js';
import { blameOversized } from './answers.js';
import { type CloseFacts, REDIAL, verdictOf } from './close-codes.js';
import { resumed, unsendEndings } from './endings.js';
import { gatewayKindOf } from './gateway-kind.js';
import { declaredOf, sayHello } from './hello.js';
import { loseJob, sendHeartbeat } from './leases.js';
import { MAX_NOISE, recordNoise } from './noise.js';
import { isOverrun, noteInterruptedAnswer, transferAllowanceMs, transferDeadline } from './pacing.js';
import { type BridgeState, type Declared, type Link, OpenLink, type Problem } from './state.js';
import { holdsLease, log, nextId, openLink, type StepContext, send } from './step-context.js';

/** The timeout of a dial, including the upgrade. The shorter `DIAL_HELD_MS` applies while the bridge holds a lease. */
export const DIAL_MS = 10_000;
const DIAL_HELD_MS = 5_000;
/** How long the bridge waits for the gateway's `welcome` after it has sent `hello`. */
export const WELCOME_MS = 10_000;
/** How long the gateway may take to answer the bridge's close frame, before the socket is destroyed. */
const CLOSE_MS = 2_000;
/** Longest heartbeat interval that keeps a lease of 45 s alive. */
const MAX_HEARTBEAT_MS = 30_000;

/**
 * The minimum timeout for a silent connection, so that a gateway's settings cannot make the bridge redial constantly.
 */
const MIN_SILENCE_MS = 15_000;
/** The time reserved at the end of a lease for reconnecting and resuming the job at another gateway. */
const MOVE_MS = 15_000;

export function dialWhenDue(context: StepContext): void {
  const { state, now } = context;
  const { link, drain, ended } = state;
  if (link.phase !== 'down' || now < link.redialAt || ended) return;
  const isHeld = holdsLease(state, now);
  if (drain !== null && (drain.fast || !isHeld)) return;
  state.dials += 1;
  state.dialledAt = now;
  state.generation = state.dials;
  state.link = { phase: 'dialling', giveUpAt: now + (isHeld ? DIAL_HELD_MS : DIAL_MS) };
  const keep = isHeld && state.retired !== null ? { keep: state.retired } : {};
  context.effects.push({ kind: 'dial', generation: state.generation, ...keep });
}

/** The WebSocket is open. Sends `hello` with every job that can still be resumed. */
export function upgraded(context: StepContext, skewMs: number | null, auth: Auth | null): void {
  const { state } = context;
  if (state.link.phase !== 'dialling') return;
  awaitWelcome(context, skewMs, declaredOf(state));
  const failure = sayHello(context, auth, state.generation);
  if (failure === null) return;
  log(context, 'error', 'hello.failed', { reason: failure });
  destroy(context);
  closed(context, 1006, failure);
}

export function awaitWelcome(
  { state, now }: StepContext,
  skewMs: number | null,
  { capabilities, models }: Declared,
): void {
  state.skewMs = skewMs ?? state.skewMs;
  state.declared = capabilities;
  if (state.relay !== null) state.relay.declared = models;
  state.link = { phase: 'greeting', giveUpAt: now + WELCOME_MS };
}

export function welcomed(context: StepContext, welcome: Welcome): void {
  const { state } = context;
  const { minAgentVersion } = welcome;
  const isTooOld = minAgentVersion !== undefined && compareVersions(state.settings.agentVersion, minAgentVersion) < 0;
  const heartbeatMs = Math.min(welcome.heartbeatSec * 1_000, MAX_HEARTBEAT_MS);
  state.problem = null;
  state.link = new OpenLink(
    context.now,
    heartbeatMs,
    Math.max(welcome.deadAfterSec * 1_000, 2 * heartbeatMs, MIN_SILENCE_MS),
    Math.min(MAX_PAYLOAD_BYTES, welcome.maxInlineBytes),
    welcome.runnerId,
    isTooOld ? minAgentVersion : null,
  );
  state.link.gatewayKind = gatewayKindOf(welcome);
  state.link.gatewayInstance = welcome.gatewayInstance;
  if (state.retired !== null) context.effects.push({ kind: 'destroyLink', generation: state.retired });
  state.retired = null;
  log(context, 'info', 'link.open', { runnerId: welcome.runnerId, gatewayInstance: welcome.gatewayInstance });
  if (!sameMajor(welcome.protocolVersion, PROTOCOL_VERSION)) {
    setProblem(context, 'incompatible', `the gateway speaks protocol ${welcome.protocolVersion}`);
    closeGracefully(context, 'protocol_version', REDIAL.refusedMs[0]);
    return;
  }
  if (isTooOld) log(context, 'error', 'update.required', { minAgentVersion });
  resumed(context, state.link, new Map(welcome.resumed.map((job) => [job.jobId, job.leaseEpoch])));
  if (state.jobs.size > 0) sendHeartbeat(context);
  // Force a `ready`, even if the heartbeat that renews the leases has already declared the free slots.
  state.link.announced = null;
}

/** The dial failed, or the server refused the upgrade. */
export function failed(context: StepContext, message: string, rateLimitedSec: number | null): void {
  log(context, 'warn', 'link.failed', { reason: message });
  if (rateLimitedSec !== null) {
    setProblem(context, 'rate_limited', message);
    const waitMs = verdictOf(4429, factsOf(context, context.state.attempt)).waitMs ?? 0;
    goDown(context, Math.max(waitMs, rateLimitedSec * 1_000));
    return;
  }
  setProblem(context, 'unreachable', message);
  goDown(context, null);
}

/** The connection is closed, by either side. */
export function closed(context: StepContext, code: number, given: string): void {
  const { state } = context;
  const { link } = state;
  const reason = printable(given.slice(0, 123));
  log(context, 'info', 'link.closed', { code, reason, phase: link.phase });
  if (link.phase === 'closing') {
    state.link = { phase: 'down', redialAt: link.redialAt };
    return;
  }
  if (code === 1009 && link.phase === 'open') blameOversized(context);
  const attempt = isProven(link) ? 0 : state.attempt;
  const isByOurHello = code === CLOSE_CODES.superseded && link.phase === 'open' && link.unansweredHellos > 0;
  const handshakeMs = link.phase === 'greeting' ? context.now - state.dialledAt : undefined;
  const verdict = verdictOf(isByOurHello ? 1006 : code, { ...factsOf(context, attempt), reason, handshakeMs });
  setProblem(context, verdict.problem.code, verdict.problem.message);
  log(context, 'warn', 'link.lost', { code, trouble: verdict.problem.code, reason: verdict.problem.message });
  if (verdict.dropJobs) for (const job of state.jobs.values()) loseJob(context, job, verdict.problem.code);
  if (verdict.problem.code === 'superseded') backOffAfterTakeover(context, verdict.waitMs ?? 0);
  else goDown(context, verdict.waitMs);
}

function factsOf({ state, random }: StepContext, attempt: number): CloseFacts {
  return { attempt, random, skewMs: state.skewMs, identity: state.settings.identity };
}

/**
 * Delays the next dial after another connection has authenticated as this runner and replaced this one. If that keeps
 * happening, two hosts share the credentials. The bridge then stops dialling, because each dial would only disconnect
 * the other host.
 */
function backOffAfterTakeover(context: StepContext, firstPauseMs: number): void {
  const { state, now } = context;
  const recent = [...state.supersededAt.filter((at) => at > now - REDIAL.conflictWindowMs), now];
  const pauseMs = recent.length === 1 ? firstPauseMs : between(REDIAL.supersededAgainMs, context.random);
  // Move the recorded takeover times forward by the wait before the next dial, so that the wait does not count towards
  // `conflictWindowMs`. No takeover can happen while this bridge is disconnected.
  state.supersededAt = recent.map((at) => at + pauseMs);
  goDown(context, pauseMs);
  if (recent.length < REDIAL.conflictCount) return;
  state.link = { phase: 'halted' };
  setProblem(
    context,
    'identity_conflict',
    'another host uses this identity (a copied disk or key file?): pair this one again with `reelhost device init`, then restart',
  );
  log(context, 'error', 'identity.conflict', { count: state.supersededAt.length });
}

/**
 * Returns the time at which to drop the connection if the gateway stays silent. While the bridge holds leases, that is
 * usually after two heartbeat intervals, which leaves time to resume the jobs at another gateway. If a heartbeat is
 * unanswered, it may be sooner, because only the reply renews the leases and the bridge must reconnect before one
 * expires. A large message in transit extends the time (pacing.ts).
 */
function silentAt(state: BridgeState, link: OpenLink): number {
  const { deadAfterMs, lastSeenAt } = link;
  if (!holdsLease(state, state.lastStepAt)) return Math.max(lastSeenAt, link.receivingSince ?? 0) + deadAfterMs;
  const transferBy = transferDeadline(state, link);
  const usualAt = silentWithJobsAt(state, link);
  if (transferBy === null) return usualAt;
  return Math.max(Math.min(usualAt + transferAllowanceMs(link), transferBy), link.openedAt + MIN_SILENCE_MS);
}

function silentWithJobsAt(state: BridgeState, link: OpenLink): number {
  const { deadAfterMs, heartbeatMs, lastSeenAt } = link;
  const withJobs = lastSeenAt + Math.min(deadAfterMs, Math.max(2 * heartbeatMs, MIN_SILENCE_MS));
  const [unanswered] = link.asks;
  if (unanswered === undefined) return withJobs;
  const firstLeaseEnd = Math.min(...[...state.jobs.values()].map(({ leaseUntil }) => leaseUntil));
  const earliestTimeoutAt = Math.max(lastSeenAt, unanswered.at) + MIN_SILENCE_MS;
  return Math.min(withJobs, Math.max(earliestTimeoutAt, firstLeaseEnd - MOVE_MS));
}

/**
 * Drops a connection that has not opened in time or has gone silent. `wasStalled` is true if this process has not run
 * for a while, for example because the host slept. After such a stall, the bridge redials without a back-off, unless it
 * is waiting because the gateway has refused or superseded its connection.
 */
export function expireLink(context: StepContext, wasStalled: boolean): void {
  const { state, now } = context;
  const { link } = state;
  switch (link.phase) {
    case 'dialling':
    case 'greeting':
      if (now < link.giveUpAt) return;
      destroy(context);
      setProblem(
        context,
        'unreachable',
        link.phase === 'dialling' ? 'the gateway does not answer' : 'the gateway sent no welcome',
      );
      return goDown(context, wasStalled ? 0 : null);
    case 'open':
      if (now < silentAt(state, link)) {
        if (wasStalled) link.nextHeartbeatAt = now;
        return;
      }
      destroy(context);
      log(context, 'warn', 'link.silent', { silentMs: now - link.lastSeenAt, napped: wasStalled });
      setProblem(
        context,
        'unreachable',
        transferDeadline(state, link) === null
          ? 'the gateway went silent'
          : 'the gateway went silent during a large message; the line may be too slow',
      );
      goDown(context, 0);
      if (wasStalled) state.attempt = 0;
      return;
    case 'closing':
      if (now < link.giveUpAt) return;
      destroy(context);
      state.link = { phase: 'down', redialAt: link.redialAt };
      return;
    case 'down':
      if (wasStalled && (state.problem === null || state.problem.code === 'unreachable')) {
        state.attempt = 0;
        state.link = { phase: 'down', redialAt: Math.min(link.redialAt, now) };
      }
      return;
    case 'halted':
      return;
  }
}

/** Sends `bye`, closes with 1000 and dials again after `waitMs`, or never if that is Infinity. */
export function closeGracefully(context: StepContext, reason: string, waitMs: number): void {
  if (openLink(context.state) === null) return;
  send(context, { type: 'bye', id: nextId(context), payload: { reason } });
  close(context, 1000, reason, waitMs);
}

/** Logs a malformed message, and closes the connection if the specification requires that. */
export function refuse(context: StepContext, malformed: Malformed): void {
  const { link } = context.state;
  recordNoise(context, 'warn', 'message.malformed', {
    type: malformed.type ?? '',
    reason: malformed.reason,
    detail: malformed.detail,
  });
  if (malformed.closeCode === undefined || (link.phase !== 'open' && link.phase !== 'greeting')) return;
  const waitMs = redialMs(context.state.attempt, context.random, holdsLease(context.state, context.now));
  close(context, malformed.closeCode, malformed.reason, waitMs);
  context.state.attempt += 1;
}

/**
 * Disconnects from a gateway that floods the bridge with invalid messages. The next dial waits long, unless a lease
 * must be renewed.
 */
export function closeIfFlooded(context: StepContext): void {
  const { link, noise: received, attempt } = context.state;
  if (received.count < MAX_NOISE || (link.phase !== 'open' && link.phase !== 'greeting')) return;
  log(context, 'error', 'link.flooded', { messages: received.count });
  const holds = holdsLease(context.state, context.now);
  const waitMs = holds ? redialMs(attempt + 3, context.random, true) : between(REDIAL.floodedMs, context.random);
  close(context, 1008, 'too many invalid messages', waitMs);
  context.state.attempt += 1;
  received.count = 1;
  setProblem(context, 'unreachable', 'the gateway sent too many invalid messages');
}

/** Drops the connection if too many answers are queued because the gateway does not read them. */
export function closeIfOverrun(context: StepContext): void {
  const link = openLink(context.state);
  if (link === null || !isOverrun(context.state, link)) return;
  destroy(context);
  failed(context, 'the gateway does not read the answers that it asks for', null);
}

function close(context: StepContext, code: number, reason: string, waitMs: number): void {
  const { state, now } = context;
  context.effects.push({ kind: 'closeLink', generation: state.generation, code, reason });
  detach(context);
  state.link = { phase: 'closing', giveUpAt: now + CLOSE_MS, redialAt: now + waitMs };
}

function destroy({ state, effects }: StepContext): void {
  effects.push({ kind: 'destroyLink', generation: state.generation });
}

/** Handles every loss of a connection, and schedules the next dial. A null `waitMs` selects the ordinary back-off. */
function goDown(context: StepContext, waitMs: number | null): void {
  const { state, now } = context;
  const attempt = isProven(state.link) ? 0 : state.attempt;
  noteInterruptedAnswer(context);
  detach(context);
  const wait = waitMs ?? redialMs(attempt, context.random, holdsLease(state, now));
  state.attempt = attempt + 1;
  state.link = { phase: 'down', redialAt: now + wait };
  log(context, 'info', 'link.redial', { waitMs: wait, attempt: attempt + 1 });
}

/**
 * Cleans up when a connection ends. Drops its unanswered job offers and any connection that was being opened to replace
 * it. Marks each unconfirmed `complete` or `fail` as unsent.
 */
export function detach(context: StepContext): void {
  const successor = openLink(context.state)?.successor;
  if (successor != null) context.effects.push({ kind: 'destroyLink', generation: successor.generation });
  context.state.offers.clear();
  unsendEndings(context);
}

function isProven(link: Link): boolean {
  return link.phase === 'open' && link.proven;
}

function setProblem(context: StepContext, code: Problem['code'], message: string): void {
  const { state, now } = context;
  state.problem = { code, message, since: state.problem?.code === code ? state.problem.since : now };
}

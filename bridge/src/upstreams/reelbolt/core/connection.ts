/**
 * The one connection and its phases: down → dialling → greeting → open → (closing) → down, or halted.
 *
 * Every event names the generation of its connection. step.ts drops events of older ones. After 45 s without an
 * envelope the socket is destroyed, not closed, because a frozen peer never answers a close. The back-off returns to
 * its beginning only after a connection that lasted.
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
import { backoffMs, between } from '../../../core/back-off.js';
import { blameOversized } from './answers.js';
import { type CloseFacts, REDIAL, verdictOf } from './close-codes.js';
import { resumed, unsendEndings } from './endings.js';
import { gatewayKindOf } from './gateway-kind.js';
import { declaredOf, sayHello } from './hello.js';
import { beat, loseJob } from './leases.js';
import { MAX_NOISE, noise } from './noise.js';
import { crossingAllowanceMs, crossingDeadline, isOverrun, noteInterruptedAnswer } from './pacing.js';
import { type BridgeState, type Declared, type Link, OpenLink, type Trouble } from './state.js';
import { holdsLease, log, nextId, openLink, send, type Turn } from './turn.js';

/** Limit of a dial, upgrade included. It is shorter while a lease runs out. */
export const DIAL_MS = 10_000;
const DIAL_HELD_MS = 5_000;
/** Limit for the answer to `hello`. */
export const WELCOME_MS = 10_000;
/** Limit for the answer to our close. After it the socket is destroyed. */
const CLOSE_MS = 2_000;
/** Longest heartbeat interval that keeps a lease of 45 s alive. */
const MAX_HEARTBEAT_MS = 30_000;

/** A gateway cannot make us give up a silent connection sooner than this, and so dial without pause. */
const MIN_SILENCE_MS = 15_000;
/** What must be left of a lease for the move to another gateway. */
const MOVE_MS = 15_000;

export function dialWhenDue(turn: Turn): void {
  const { state, now } = turn;
  const { link, drain, ended } = state;
  if (link.phase !== 'down' || now < link.redialAt || ended) return;
  const isHeld = holdsLease(state, now);
  if (drain !== null && (drain.fast || !isHeld)) return;
  state.dials += 1;
  state.dialledAt = now;
  state.generation = state.dials;
  state.link = { phase: 'dialling', giveUpAt: now + (isHeld ? DIAL_HELD_MS : DIAL_MS) };
  const keep = isHeld && state.retired !== null ? { keep: state.retired } : {};
  turn.orders.push({ kind: 'dial', generation: state.generation, ...keep });
}

/** The WebSocket is open. Sends `hello` with every job that can still be resumed. */
export function upgraded(turn: Turn, skewMs: number | null, auth: Auth | null): void {
  const { state } = turn;
  if (state.link.phase !== 'dialling') return;
  awaitWelcome(turn, skewMs, declaredOf(state));
  const failure = sayHello(turn, auth, state.generation);
  if (failure === null) return;
  log(turn, 'error', 'hello.failed', { reason: failure });
  destroy(turn);
  closed(turn, 1006, failure);
}

export function awaitWelcome({ state, now }: Turn, skewMs: number | null, { capabilities, models }: Declared): void {
  state.skewMs = skewMs ?? state.skewMs;
  state.declared = capabilities;
  if (state.relay !== null) state.relay.declared = models;
  state.link = { phase: 'greeting', giveUpAt: now + WELCOME_MS };
}

export function welcomed(turn: Turn, welcome: Welcome): void {
  const { state } = turn;
  const { minAgentVersion } = welcome;
  const isTooOld = minAgentVersion !== undefined && compareVersions(state.settings.agentVersion, minAgentVersion) < 0;
  const heartbeatMs = Math.min(welcome.heartbeatSec * 1_000, MAX_HEARTBEAT_MS);
  state.trouble = null;
  state.link = new OpenLink(
    turn.now,
    heartbeatMs,
    Math.max(welcome.deadAfterSec * 1_000, 2 * heartbeatMs, MIN_SILENCE_MS),
    Math.min(MAX_PAYLOAD_BYTES, welcome.maxInlineBytes),
    welcome.runnerId,
    isTooOld ? minAgentVersion : null,
  );
  state.link.gatewayKind = gatewayKindOf(welcome);
  state.link.gatewayInstance = welcome.gatewayInstance;
  if (state.retired !== null) turn.orders.push({ kind: 'destroyLink', generation: state.retired });
  state.retired = null;
  log(turn, 'info', 'link.open', { runnerId: welcome.runnerId, gatewayInstance: welcome.gatewayInstance });
  if (!sameMajor(welcome.protocolVersion, PROTOCOL_VERSION)) {
    trouble(turn, 'incompatible', `the gateway speaks protocol ${welcome.protocolVersion}`);
    leave(turn, 'protocol_version', REDIAL.refusedMs[0]);
    return;
  }
  if (isTooOld) log(turn, 'error', 'update.required', { minAgentVersion });
  resumed(turn, state.link, new Map(welcome.resumed.map((job) => [job.jobId, job.leaseEpoch])));
  if (state.jobs.size > 0) beat(turn);
  // The heartbeat renews the leases. `ready` follows in any case.
  state.link.announced = null;
}

/** The dial failed, or the server refused the upgrade. */
export function failed(turn: Turn, message: string, rateLimitedSec: number | null): void {
  log(turn, 'warn', 'link.failed', { reason: message });
  if (rateLimitedSec !== null) {
    trouble(turn, 'rate_limited', message);
    const waitMs = verdictOf(4429, factsOf(turn, turn.state.attempt)).waitMs ?? 0;
    goDown(turn, Math.max(waitMs, rateLimitedSec * 1_000));
    return;
  }
  trouble(turn, 'unreachable', message);
  goDown(turn, null);
}

/** The connection is closed, by either side. */
export function closed(turn: Turn, code: number, given: string): void {
  const { state } = turn;
  const { link } = state;
  const reason = printable(given.slice(0, 123));
  log(turn, 'info', 'link.closed', { code, reason, phase: link.phase });
  if (link.phase === 'closing') {
    state.link = { phase: 'down', redialAt: link.redialAt };
    return;
  }
  if (code === 1009 && link.phase === 'open') blameOversized(turn);
  const attempt = isProven(link) ? 0 : state.attempt;
  const isByOurHello = code === CLOSE_CODES.superseded && link.phase === 'open' && link.unansweredHellos > 0;
  const handshakeMs = link.phase === 'greeting' ? turn.now - state.dialledAt : undefined;
  const verdict = verdictOf(isByOurHello ? 1006 : code, { ...factsOf(turn, attempt), reason, handshakeMs });
  trouble(turn, verdict.trouble.code, verdict.trouble.message);
  log(turn, 'warn', 'link.lost', { code, trouble: verdict.trouble.code, reason: verdict.trouble.message });
  if (verdict.dropJobs) for (const job of state.jobs.values()) loseJob(turn, job, verdict.trouble.code);
  if (verdict.trouble.code === 'superseded') brake(turn, verdict.waitMs ?? 0);
  else goDown(turn, verdict.waitMs);
}

function factsOf({ state, random }: Turn, attempt: number): CloseFacts {
  return { attempt, random, skewMs: state.skewMs, identity: state.settings.identity };
}

/** Several take-overs mean that two computers share one identity. Another dial would only end the other connection. */
function brake(turn: Turn, firstPauseMs: number): void {
  const { state, now } = turn;
  const recent = [...state.supersededAt.filter((at) => at > now - REDIAL.conflictWindowMs), now];
  const pauseMs = recent.length === 1 ? firstPauseMs : between(REDIAL.supersededAgainMs, turn.random);
  // Only a connected bridge can be taken over, so the window stands still during the pause.
  state.supersededAt = recent.map((at) => at + pauseMs);
  goDown(turn, pauseMs);
  if (recent.length < REDIAL.conflictCount) return;
  state.link = { phase: 'halted' };
  trouble(
    turn,
    'identity_conflict',
    'another host uses this identity (a copied disk or key file?): pair this one again with `reelhost device init`, then restart',
  );
  log(turn, 'error', 'identity.conflict', { count: state.supersededAt.length });
}

/**
 * When a silent connection is given up. A bridge with jobs does not wait until its leases are over too: after two
 * heartbeat intervals it still has the time to go on at another gateway. Other messages renew no lease, so with an
 * unanswered heartbeat it also leaves when the first lease is about to end. A large message gets more time (pacing.ts).
 */
function silentAt(state: BridgeState, link: OpenLink): number {
  const { deadAfterMs, lastHeardAt } = link;
  if (!holdsLease(state, state.lastStepAt)) return Math.max(lastHeardAt, link.receivingSince ?? 0) + deadAfterMs;
  const crossingBy = crossingDeadline(state, link);
  const usualAt = silentWithJobsAt(state, link);
  if (crossingBy === null) return usualAt;
  return Math.max(Math.min(usualAt + crossingAllowanceMs(link), crossingBy), link.openedAt + MIN_SILENCE_MS);
}

function silentWithJobsAt(state: BridgeState, link: OpenLink): number {
  const { deadAfterMs, heartbeatMs, lastHeardAt } = link;
  const withJobs = lastHeardAt + Math.min(deadAfterMs, Math.max(2 * heartbeatMs, MIN_SILENCE_MS));
  const [unanswered] = link.asks;
  if (unanswered === undefined) return withJobs;
  const firstLeaseEnd = Math.min(...[...state.jobs.values()].map(({ leaseUntil }) => leaseUntil));
  const patientUntil = Math.max(lastHeardAt, unanswered.at) + MIN_SILENCE_MS;
  return Math.min(withJobs, Math.max(patientUntil, firstLeaseEnd - MOVE_MS));
}

/** Gives up a connection that does not open, or is silent. `napped`: this process has not run for a while. */
export function expireLink(turn: Turn, napped: boolean): void {
  const { state, now } = turn;
  const { link } = state;
  switch (link.phase) {
    case 'dialling':
    case 'greeting':
      if (now < link.giveUpAt) return;
      destroy(turn);
      trouble(
        turn,
        'unreachable',
        link.phase === 'dialling' ? 'the gateway does not answer' : 'the gateway sent no welcome',
      );
      return goDown(turn, napped ? 0 : null);
    case 'open':
      if (now < silentAt(state, link)) {
        if (napped) link.nextBeatAt = now;
        return;
      }
      destroy(turn);
      log(turn, 'warn', 'link.silent', { silentMs: now - link.lastHeardAt, napped });
      trouble(
        turn,
        'unreachable',
        crossingDeadline(state, link) === null
          ? 'the gateway went silent'
          : 'the gateway went silent during a large message; the line may be too slow',
      );
      goDown(turn, 0);
      if (napped) state.attempt = 0;
      return;
    case 'closing':
      if (now < link.giveUpAt) return;
      destroy(turn);
      state.link = { phase: 'down', redialAt: link.redialAt };
      return;
    case 'down':
      if (napped && (state.trouble === null || state.trouble.code === 'unreachable')) {
        state.attempt = 0;
        state.link = { phase: 'down', redialAt: Math.min(link.redialAt, now) };
      }
      return;
    case 'halted':
      return;
  }
}

/** Sends `bye`, closes with 1000 and dials again after `waitMs`. Infinity: never. */
export function leave(turn: Turn, reason: string, waitMs: number): void {
  if (openLink(turn.state) === null) return;
  send(turn, { type: 'bye', id: nextId(turn), payload: { reason } });
  close(turn, 1000, reason, waitMs);
}

/** Closes the connection when the specification demands it for this message. */
export function refuse(turn: Turn, malformed: Malformed): void {
  const { link } = turn.state;
  noise(turn, 'warn', 'message.malformed', {
    type: malformed.type ?? '',
    reason: malformed.reason,
    detail: malformed.detail,
  });
  if (malformed.closeCode === undefined || (link.phase !== 'open' && link.phase !== 'greeting')) return;
  const waitMs = backoffMs(turn.state.attempt, turn.random, holdsLease(turn.state, turn.now));
  close(turn, malformed.closeCode, malformed.reason, waitMs);
  turn.state.attempt += 1;
}

/** Leaves a gateway that floods us, and dials it again slowly. While a lease runs, the pace of the leases holds. */
export function leaveFlood(turn: Turn): void {
  const { link, noise: heard, attempt } = turn.state;
  if (heard.count < MAX_NOISE || (link.phase !== 'open' && link.phase !== 'greeting')) return;
  log(turn, 'error', 'link.flooded', { messages: heard.count });
  const holds = holdsLease(turn.state, turn.now);
  const waitMs = holds ? backoffMs(attempt + 3, turn.random, true) : between(REDIAL.floodedMs, turn.random);
  close(turn, 1008, 'too many invalid messages', waitMs);
  turn.state.attempt += 1;
  heard.count = 1;
  trouble(turn, 'unreachable', 'the gateway sent too many invalid messages');
}

/** Cuts off a gateway for which too many answers wait. */
export function leaveOverrun(turn: Turn): void {
  const link = openLink(turn.state);
  if (link === null || !isOverrun(turn.state, link)) return;
  destroy(turn);
  failed(turn, 'the gateway does not read the answers that it asks for', null);
}

function close(turn: Turn, code: number, reason: string, waitMs: number): void {
  const { state, now } = turn;
  turn.orders.push({ kind: 'closeLink', generation: state.generation, code, reason });
  detach(turn);
  state.link = { phase: 'closing', giveUpAt: now + CLOSE_MS, redialAt: now + waitMs };
}

function destroy({ state, orders }: Turn): void {
  orders.push({ kind: 'destroyLink', generation: state.generation });
}

/** Every loss of a connection ends here. `waitMs` null: the ordinary back-off. */
function goDown(turn: Turn, waitMs: number | null): void {
  const { state, now } = turn;
  const attempt = isProven(state.link) ? 0 : state.attempt;
  noteInterruptedAnswer(turn);
  detach(turn);
  const wait = waitMs ?? backoffMs(attempt, turn.random, holdsLease(state, now));
  state.attempt = attempt + 1;
  state.link = { phase: 'down', redialAt: now + wait };
  log(turn, 'info', 'link.redial', { waitMs: wait, attempt: attempt + 1 });
}

/** Offers, unconfirmed messages and a handover end with their connection. */
export function detach(turn: Turn): void {
  const successor = openLink(turn.state)?.successor;
  if (successor != null) turn.orders.push({ kind: 'destroyLink', generation: successor.generation });
  turn.state.offers.clear();
  unsendEndings(turn);
}

function isProven(link: Link): boolean {
  return link.phase === 'open' && link.proven;
}

function trouble(turn: Turn, code: Trouble['code'], message: string): void {
  const { state, now } = turn;
  state.trouble = { code, message, since: state.trouble?.code === code ? state.trouble.since : now };
}

/** The conversation on an open connection: matches replies by position, and sends what the server's state permits. */
import type { ServerMessage } from '@reelhost/bencher-protocol';
import { leave, send, updateOffered } from './connection.js';
import { claimed, signal, stop } from './job.js';
import { acknowledged, explained, isDue, nextMessage, post } from './outbox.js';
import { pollEnded, pollWhenDue, withdrawal } from './polling.js';
import { failed } from './results.js';
import { isInPoll, log, type OpenLink, type Turn } from './state.js';
import { askVersionWhenDue } from './version.js';

const HEARTBEAT_MS = 1_000;
/** Pings reveal a half-open connection, and keep the server from dropping an idle one. */
const PING_MS = 4_000;

export function received(turn: Turn, link: OpenLink, message: ServerMessage): void {
  if (message.event === 'ack') return acked(turn, link, message.job);
  if (message.event === 'cancel') return canceled(turn, link);
  if (message.event === 'unknown' || !isInPoll(link)) {
    return log(turn, 'debug', 'message.unexpected', { type: message.event });
  }
  if (message.event === 'update') return updateOffered(turn, message.version);
  turn.state.failures = 0;
  pollEnded(turn);
  if (message.event === 'no_job') {
    link.phase = 'idle';
    return;
  }
  link.phase = 'executing';
  link.claimedJob = message.uuid;
  link.beatAt = turn.now + HEARTBEAT_MS;
  link.polledAt = Number.NEGATIVE_INFINITY;
  if (message.event === 'job') claimed(turn, message);
  else post(turn, failed(message.uuid, `this runner cannot read the job: ${message.problem}`));
}

function acked(turn: Turn, link: OpenLink, job: string | undefined): void {
  const [oldest] = link.pending;
  if (oldest === undefined || (job !== undefined && job !== oldest.job)) return;
  link.pending.shift();
  turn.state.failures = 0;
  if (oldest.kind === 'liveness') {
    if (oldest.event === 'running') turn.state.startedJob = oldest.job;
    return;
  }
  link.phase = 'idle';
  if (oldest.kind === 'terminal') acknowledged(turn, oldest.delivery);
  else explained(turn, link, oldest.delivery);
}

function canceled(turn: Turn, link: OpenLink): void {
  if (link.phase !== 'executing') return;
  // The server is idle now. Of the messages on their way, it replies only to a terminal one.
  link.phase = 'idle';
  link.pending = link.pending.filter(({ kind }) => kind !== 'liveness');
  stop(turn, { event: 'canceled', job: link.claimedJob }, true);
}

export function speak(turn: Turn, link: OpenLink): void {
  const { state, now } = turn;
  askVersionWhenDue(turn, link);
  if (link.pending.some(({ kind }) => kind !== 'liveness')) return;
  const reason = withdrawal(turn, link);
  if (reason !== null) return leave(turn, reason);
  if (deliver(turn, link)) return;
  pollWhenDue(turn, link);
  if (now < link.beatAt) return;
  link.beatAt = now + (link.phase === 'executing' ? HEARTBEAT_MS : PING_MS);
  if (link.phase === 'executing') signal(turn, link.claimedJob, 'heartbeat');
  else turn.orders.push({ kind: 'ping', generation: state.generation });
}

function deliver(turn: Turn, link: OpenLink): boolean {
  for (const [job, delivery] of turn.state.outbox) {
    // While executing, the server applies any terminal message to the current job, whatever its UUID.
    const isPermitted = link.phase === 'idle' || (link.phase === 'executing' && job === link.claimedJob);
    if (!isPermitted || !isDue(turn, link, delivery)) continue;
    const { kind, message } = nextMessage(link, delivery);
    send(turn, message);
    link.pending.push({ kind, delivery, job, sentAt: turn.now });
    return true;
  }
  return false;
}

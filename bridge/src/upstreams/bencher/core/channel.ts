/** Handles the messages of an open connection: matches replies in order, and sends what the server's state permits. */
import type { ServerMessage } from '@reelhost/bencher-protocol';
import { closeGracefully, send, updateOffered } from './connection.js';
import { claimed, signal, stop } from './job.js';
import { acknowledged, addToOutbox, explanationAcknowledged, isDue, nextMessage } from './outbox.js';
import { pollEnded, pollWhenDue, withdrawalReason } from './polling.js';
import { failed } from './results.js';
import { isInPoll, log, type OpenLink, type StepContext } from './state.js';
import { requestVersionWhenDue } from './version.js';

const HEARTBEAT_MS = 1_000;
/** Pings reveal a half-open connection, and keep the server from dropping an idle one. */
const PING_MS = 4_000;

export function received(context: StepContext, link: OpenLink, message: ServerMessage): void {
  if (message.event === 'ack') return acked(context, link, message.job);
  if (message.event === 'cancel') return canceled(context, link);
  if (message.event === 'unknown' || !isInPoll(link)) {
    return log(context, 'debug', 'message.unexpected', { type: message.event });
  }
  if (message.event === 'update') return updateOffered(context, message.version);
  context.state.failures = 0;
  pollEnded(context);
  if (message.event === 'no_job') {
    link.phase = 'idle';
    return;
  }
  link.phase = 'executing';
  link.claimedJob = message.uuid;
  link.nextHeartbeatAt = context.now + HEARTBEAT_MS;
  link.polledAt = Number.NEGATIVE_INFINITY;
  if (message.event === 'job') claimed(context, message);
  else addToOutbox(context, failed(message.uuid, `this runner cannot read the job: ${message.problem}`));
}

function acked(context: StepContext, link: OpenLink, job: string | undefined): void {
  const [oldest] = link.pending;
  if (oldest === undefined || (job !== undefined && job !== oldest.job)) return;
  link.pending.shift();
  context.state.failures = 0;
  if (oldest.kind === 'liveness') {
    if (oldest.event === 'running') context.state.startedJob = oldest.job;
    return;
  }
  link.phase = 'idle';
  if (oldest.kind === 'terminal') acknowledged(context, oldest.delivery);
  else explanationAcknowledged(context, link, oldest.delivery);
}

function canceled(context: StepContext, link: OpenLink): void {
  if (link.phase !== 'executing') return;
  // After cancelling a job, the server is idle, and no longer acknowledges a `running` or `heartbeat` in flight.
  link.phase = 'idle';
  link.pending = link.pending.filter(({ kind }) => kind !== 'liveness');
  stop(context, { event: 'canceled', job: link.claimedJob }, true);
}

export function sendWhenDue(context: StepContext, link: OpenLink): void {
  const { state, now } = context;
  requestVersionWhenDue(context, link);
  if (link.pending.some(({ kind }) => kind !== 'liveness')) return;
  const reason = withdrawalReason(context, link);
  if (reason !== null) return closeGracefully(context, reason);
  if (deliver(context, link)) return;
  pollWhenDue(context, link);
  if (now < link.nextHeartbeatAt) return;
  link.nextHeartbeatAt = now + (link.phase === 'executing' ? HEARTBEAT_MS : PING_MS);
  if (link.phase === 'executing') signal(context, link.claimedJob, 'heartbeat');
  else context.effects.push({ kind: 'ping', generation: state.generation });
}

function deliver(context: StepContext, link: OpenLink): boolean {
  for (const [job, delivery] of context.state.outbox) {
    // While executing, the server applies any terminal message to the current job, whatever its UUID.
    const isPermitted = link.phase === 'idle' || (link.phase === 'executing' && job === link.claimedJob);
    if (!isPermitted || !isDue(context, link, delivery)) continue;
    const { kind, message } = nextMessage(link, delivery);
    send(context, message);
    link.pending.push({ kind, delivery, job, sentAt: context.now });
    return true;
  }
  return false;
}

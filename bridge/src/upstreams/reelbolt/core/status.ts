/** Translates the state for `bridge.status.json`, without a secret in it. */
import { printable } from '@reelhost/reelbolt-protocol';
import type { StatusView } from '../../../core/upstream.js';
import { drainsForCancel } from './availability.js';
import { reasonAt } from './capabilities.js';
import { isOwnGateway } from './gateway-kind.js';
import { namesOf } from './job-names.js';
import { isReplayed } from './phase.js';
import { relayView } from './relay/relay-state.js';
import { isBoundToReplica, isDrainOutdated } from './replica.js';
import type { BridgeState, Problem } from './state.js';
import { freeSlots, lowSpaceText } from './step-context.js';
import { pauseLimitsOf, runsOn } from './suspension.js';

/** The values of the field `state` in the status file. Do not change them, because other programs read them. */
type StatusName =
  | 'starting'
  | 'connecting'
  | 'reconnecting'
  | 'connected'
  | 'paused'
  | 'draining'
  | 'update_required'
  | 'broker_unavailable'
  | 'disk_low'
  | Exclude<Problem['code'], 'unreachable'>
  | 'stopped';

const FOREIGN_MINIMUM =
  "that number may be a version of ReelBolt's own runner, which no update of reelhost reaches: ask the operator to lower " +
  'RUNNER_MIN_AGENT_VERSION, unless a newer reelhost has that version';

export function statusOf(state: BridgeState, now: number): StatusView {
  const [name, reason] = nameOf(state);
  const { link, drain, ended } = state;
  const isWaiting = (link.phase === 'down' || link.phase === 'closing') && drain === null && !ended;
  const gatewayKind = link.phase === 'open' ? link.gatewayKind : undefined;
  return {
    state: name,
    healthy: name === 'connected' || name === 'paused' || name === 'starting' || name === 'draining',
    reason,
    ...(name === 'update_required' && gatewayKind === 'other' && { fix: FOREIGN_MINIMUM }),
    dialAt: isWaiting && Number.isFinite(link.redialAt) ? link.redialAt : null,
    runnerId: link.phase === 'open' ? link.runnerId : null,
    slots: state.settings.slots,
    freeSlots: link.phase === 'open' && !link.isPausedByOperator ? freeSlots(state) : 0,
    paused: state.paused,
    ...((state.isPausedByGateway || (link.phase === 'open' && link.isPausedByOperator)) && { pausedByGateway: true }),
    broker: state.broker,
    jobTypes: state.capabilities.jobTypes,
    notOffered: state.notOffered.map(({ task, reason }) => ({ task, reason: reasonAt(gatewayKind, reason) })),
    ...(gatewayKind === 'other' && { isOtherGateway: true }),
    skewMs: state.skewMs,
    ...(state.relay !== null && { model: relayView(state.relay, isOwnGateway(state)) }),
    jobs: [...state.jobs.values()].map((job) => ({
      jobId: job.jobId,
      jobType: job.jobType,
      epoch: job.epoch,
      sessionId: job.session?.sessionId ?? null,
      leaseLeftMs: Math.max(0, Math.round(job.leaseUntil - now)),
      op: job.op === null ? null : printable(job.op.op.slice(0, 64)),
      ending: job.ending !== null,
      isReplayed: isReplayed(job),
      ...(job.atOwnGateway === false && isReplayed(job) && { drainsAfterCancel: true }),
      ...(job.atOwnGateway === false && { staysInPause: true }),
      ...(runsOn(state, job, now) && { runsOn: true }),
      pauseLimits: pauseLimitsOf(state, job, now),
      ...namesOf(job),
      ...(job.display !== undefined && { display: job.display }),
    })),
  };
}

function nameOf(state: BridgeState): [StatusName, string | null] {
  const { link, problem } = state;
  if (state.ended) return ['stopped', null];
  if (state.drain !== null) return ['draining', `ending: ${state.drain.reason}`];
  if (problem !== null && problem.code !== 'unreachable') return [problem.code, problem.message];
  if (link.phase !== 'open') {
    if (state.generation === 0) return ['starting', null];
    return problem === null ? ['connecting', null] : ['reconnecting', problem.message];
  }
  if (link.updateRequired !== null) {
    const wanted = `the gateway wants at least version ${link.updateRequired}, this is ${state.settings.agentVersion}`;
    return ['update_required', wanted];
  }
  if (state.broker === 'wedged') return ['broker_unavailable', 'the broker does not answer'];
  if (state.broker === 'full')
    return ['broker_unavailable', 'the disk of the state directory is full: free some space'];
  if (state.broker === 'absent') return ['broker_unavailable', 'the broker is not running'];
  if (state.lowSpace !== null) return ['disk_low', lowSpaceText(state.lowSpace)];
  if (state.paused) return ['paused', 'this host takes no new work now'];
  if (state.isPausedByGateway) return ['paused', 'paused at the gateway: resume it there, or restart this host'];
  // During a pause by the gateway's operator, the state stays `connected`, because released readers of the status file
  // expect that. The field `pausedByGateway` reports the pause.
  if (link.isPausedByOperator) return ['connected', "paused by the gateway's operator"];
  if (drainsForCancel(state)) return ['connected', 'takes no jobs for 2 minutes after a cancel'];
  if (isDrainOutdated(state) && isBoundToReplica(state))
    return ['connected', 'the gateway sees it as paused until it has reconnected'];
  if (state.capabilities.jobTypes.length === 0)
    return ['connected', 'no executor serves a job type of the gateway: no work can be taken'];
  return ['connected', link.gatewayDrains ? 'the gateway drains this connection' : null];
}

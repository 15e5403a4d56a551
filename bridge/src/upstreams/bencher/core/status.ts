/** Builds the status for `bencher.status.json`. Keep the values of its `state` stable: other programs read them. */
import type { BridgeJob } from '@reelhost/daemon/host/host-files';
import type { StatusView } from '../../../core/upstream.js';
import { REFUSAL_FIX } from './connection.js';
import { isDelivering } from './outbox.js';
import { openLink, type Problem, type State, wantsJob } from './state.js';

/** For this long, a missing broker or executor is shown as `starting`, because they start together with the bridge. */
const START_MS = 10_000;

const FIXES: Readonly<Record<Problem['state'], string>> = {
  reconnecting: 'reelhost doctor checks the connection to the server',
  refused: REFUSAL_FIX,
  update_offered: 'the protocol may have changed: look for a newer reelhost',
};

export function statusOf(state: State, now: number): StatusView {
  const [name, reason = null, fix = null] = conditionOf(state, now);
  const { link, job, outbox } = state;
  const isBetweenPolls = link.phase === 'idle' && wantsJob(state) && !isDelivering(state) && !state.host.isBusy;
  return {
    state: name,
    healthy: ['connected', 'paused', 'starting', 'draining'].includes(name),
    reason,
    fix,
    dialAt: link.phase === 'down' && !state.ended ? link.dialAt : null,
    runnerId: openLink(state) === null ? null : state.settings.runner,
    slots: 1,
    freeSlots: link.phase === 'polling' || isBetweenPolls ? 1 : 0,
    paused: state.paused,
    broker: state.broker,
    jobTypes: state.hasExecutor ? ['benchmark'] : [],
    notOffered: [],
    skewMs: state.skewMs,
    jobs: [
      ...(job === null ? [] : [jobOf(job.uuid, job.stage)]),
      ...[...outbox.keys()].map((id) => jobOf(id, 'delivering')),
    ],
  };
}

function jobOf(jobId: string, op: string): BridgeJob {
  return {
    jobId,
    jobType: 'benchmark',
    epoch: null,
    sessionId: null,
    leaseLeftMs: null,
    op,
    ending: op === 'delivering',
  };
}

function conditionOf(state: State, now: number): [name: string, reason?: string, fix?: string] {
  const { problem, broker } = state;
  if (state.ended) return ['stopped'];
  if (state.drain !== null) return ['draining', 'shutting down'];
  if (problem !== null) return [problem.state, problem.reason, FIXES[problem.state]];
  if (state.paused) return ['paused', 'this host takes no new work now'];
  if (broker === 'full' || state.lowSpace !== null)
    return ['disk_low', 'the disk of the state directory is nearly full', 'free some space'];
  if ((broker === 'absent' || !state.hasExecutor) && now < state.startedAt + START_MS) return ['starting'];
  if (broker !== 'ready') return ['broker_unavailable', 'the broker does not answer', 'reelhost logs shows why'];
  if (!state.hasExecutor)
    return ['no_executor', 'no executor can run benchmarks', 'reelhost doctor checks the container engine'];
  if (state.isExecutorPaused) return ['paused', 'the benchmark executor is paused'];
  if (openLink(state) === null) return ['connecting'];
  return state.host.isBusy && state.job === null
    ? ['connected', 'asks for no job until the host is free']
    : ['connected'];
}

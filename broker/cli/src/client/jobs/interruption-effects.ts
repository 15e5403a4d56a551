/**
 * Describes the consequences for a gateway's jobs when the owner pauses or stops the host, from the facts that the
 * bridge records.
 */
import type { BridgeJob } from '@reelhost/daemon/host/host-files';
import { isPausedNow, type WorkGate } from '@reelhost/daemon/pauses/work-gate';
import { count, formatMoment } from '../../terminal/amounts.js';

/** Three of the reasons that the bridge records when it closes the session of a gateway's job early. */
export const HANDED_BACK_REASON = 'handed_back';
export const OWNER_STOPPED_REASON = 'owner_stopped';
export const PAUSE_TOO_LONG_REASON = 'pause_too_long';

/**
 * If a session is closed for one of these reasons, its ReelBolt workflow run fails. Each reason maps to the cause that
 * users see. A stop by the owner maps to null, because it needs no explanation.
 */
export const FAILED_RUNS: ReadonlyMap<string, string | null> = new Map([
  [OWNER_STOPPED_REASON, null],
  [PAUSE_TOO_LONG_REASON, 'paused too long'],
  ['lease_expired', 'its lease expired'],
  ['unserved', 'its executor or the broker was away'],
  ['timed_out', 'it timed out'],
]);

/** Describes a key of `FAILED_RUNS`. The words "run failed" come first, because a narrow column truncates the text. */
export function failedRunText(code: string): string {
  return `run failed: ${FAILED_RUNS.get(code) ?? 'stopped on this host'}`;
}

/** The text that the history shows for each reason why a gateway's job ended early. */
export const EARLY_ENDINGS: ReadonlyMap<string, string> = new Map([
  ...[...FAILED_RUNS].map(
    ([code, cause]) => [code, `${cause === null ? '' : `${cause}, so `}its workflow run failed`] as const,
  ),
  [HANDED_BACK_REASON, 'handed back to the gateway'],
  ['workspace_expired', 'its lease expired, so its workflow run failed unless the gateway replayed it'],
  [
    'workspace_timed_out',
    'its session ended during a pause, so its workflow run failed unless the gateway replayed it',
  ],
  ['lease_lost', 'this host lost its lease'],
]);

/** The warning for an interrupted Remotion session, which ReelBolt replays only if another host is available then. */
export const NEEDS_ANOTHER_MACHINE = 'workflow run fails unless another machine takes it';

export type PauseLimits = Required<Pick<BridgeJob, 'resumeBy' | 'finishBy'>> &
  Pick<BridgeJob, 'continuesAt' | 'isReplayed'>;

/** Returns the jobs that stay on this host during `pause --now` and have a deadline for resuming, earliest first. */
export function withPauseLimits<Job extends Partial<PauseLimits>>(jobs: readonly Job[]): (Job & PauseLimits)[] {
  return jobs
    .filter((job): job is Job & PauseLimits => job.resumeBy !== undefined && job.finishBy !== undefined)
    .sort((a, b) => a.resumeBy.localeCompare(b.resumeBy));
}

/** Like {@link withPauseLimits}, but only the jobs that `pause --now` suspends, which excludes Remotion sessions. */
export function withSuspendLimits<Job extends Partial<PauseLimits>>(jobs: readonly Job[]): (Job & PauseLimits)[] {
  return withPauseLimits(jobs).filter(({ isReplayed }) => isReplayed !== true);
}

/**
 * Returns the jobs that have a deadline because of the current pause. An analysis or a compile has one only if the
 * pause suspends it. A Remotion session has one during any pause, because ReelBolt cannot rebuild an expired session on
 * a paused host.
 */
export function limitedBy(gate: WorkGate, jobs: readonly BridgeJob[]): (BridgeJob & PauseLimits)[] {
  return gate.isOpen ? [] : withPauseLimits(jobs).filter(({ isReplayed }) => isReplayed === true || isPausedNow(gate));
}

/** Describes a paused job's deadline, as in `resume and finish by 10:42, or its workflow run fails`. */
export function describePauseLimits({ resumeBy, finishBy, isReplayed }: PauseLimits): string {
  const [resume, finish] = [resumeBy, finishBy].map((time) => formatMoment(new Date(time)));
  if (isReplayed === true) return `its session ends at ${finish}; resume earlier, or its workspace is lost`;
  return `resume ${resume === finish ? '' : `by ${resume} `}and finish by ${finish}, or its workflow run fails`;
}

export function continuationLines({ continuesAt }: Partial<PauseLimits>): string[] {
  if (continuesAt === undefined) return [];
  return [`its op continues by itself at ${formatMoment(new Date(continuesAt))}, even during the pause`];
}

/**
 * Groups the ids of the gateway's jobs by what `--now` does to them. A job that is already ending is left out, and
 * so is one whose `close` op is running, because it has delivered its results.
 */
export function endedNow(remote: readonly BridgeJob[]): {
  /** With `--now`: the ids of jobs that their gateway gets back. */
  handedBack: string[];
  /** With `--now`: the ids of remote jobs whose workflow runs fail. */
  failedRuns: string[];
} {
  const idsOf = (isReplayed: boolean): string[] =>
    remote
      .filter((job) => job.isReplayed === isReplayed && !job.ending && job.op !== 'close')
      .map(({ jobId }) => jobId);
  return { handedBack: idsOf(true), failedRuns: idsOf(false) };
}

/** Returns warnings about the workflow runs that fail if the bridge stops without draining. */
export function failedRunLines(remote: readonly BridgeJob[]): string[] {
  const runs = endedNow(remote).failedRuns.length;
  const sessions = remotionSessions(remote);
  return [
    ...(runs === 0 ? [] : [`this fails ${count(runs, 'workflow run')} at the gateway, which must be started again`]),
    ...(sessions === 0 ? [] : [`a Remotion session's ${NEEDS_ANOTHER_MACHINE}`]),
  ];
}

/** Returns warnings about the workflow runs that may fail if the bridge drains and then exits. */
export function drainRiskLines(remote: readonly BridgeJob[], isSuspended: boolean): string[] {
  const runs = endedNow(remote).failedRuns.length;
  const hasSession = remotionSessions(remote) > 0;
  return [
    ...(runs === 0 ? [] : [`${count(runs, 'job')} must finish within drain_limit_sec, or the workflow run fails`]),
    ...(runs > 0 && isSuspended ? ["the gateway's suspended jobs continue, so that they can finish"] : []),
    ...(hasSession ? [`if this ends a Remotion session, its ${NEEDS_ANOTHER_MACHINE}`] : []),
  ];
}

/**
 * Warns of the workspaces that are lost if the components `leaving` stop during a pause. A Remotion session ends with
 * its bridge or its executor, and ReelBolt does not rebuild it on a paused host.
 */
export function lostWorkspaceLines(remote: readonly BridgeJob[], leaving: readonly string[], gate: WorkGate): string[] {
  if (gate.isOpen || !leaving.some((part) => part === 'bridge' || part === 'executor remotion')) return [];
  const sessions = remotionSessions(remote);
  return sessions === 0
    ? []
    : [`this loses ${count(sessions, 'Remotion workspace')}, which a paused host cannot rebuild`];
}

/** The number of ReelBolt's Remotion sessions that have work left. */
function remotionSessions(remote: readonly BridgeJob[]): number {
  return endedNow(remote.filter(({ drainsAfterCancel }) => drainsAfterCancel)).handedBack.length;
}

/**
 * Ends the container of a job whose program is `docker run` or `podman run`.
 * Order of events: stop an earlier attempt's container → the `docker` or `podman` client runs → the host ends the
 * client → stop the job's container.
 */

import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import {
  type ContainerRun,
  containerRunOf,
  killContainer,
  startStopTimeout,
  stopContainer,
} from '@reelhost/daemon/process/container-run';
import { SAVE_MS } from '@reelhost/protocol/internal';
import type { TaskContext } from '@reelhost/sdk';
import { onKillOrder } from '@reelhost/sdk/internal';
import type { ChildOutcome } from '@reelhost/session-ops/process/child';
import { livingMembers } from '@reelhost/session-ops/process/process-tree';
import type { Launch } from './launch.js';
import { awaitSave, CLIENT_MS } from './save-time.js';

/** Connects a client's run with its container. Podman's container and its monitor are daemons of that run. */
export interface ClientRun {
  /** Fires when the daemons must be ended with the client. */
  readonly endsDaemons: AbortSignal;
  /** The marker of the run's processes. The run sets it once the client has started. */
  marker?: string;
}

/**
 * Calls `run` with the program's arguments. If the program starts a container, the arguments include a label for that
 * container, and `run` also gets a {@link ClientRun}.
 */
export async function withContainer<Outcome extends ChildOutcome>(
  launch: Launch,
  job: TaskContext,
  progress: TaskContext['progress'],
  { stopping: taskStopping, forced }: { readonly stopping?: AbortSignal; readonly forced?: AbortSignal },
  run: (argv: Launch['argv'], client?: ClientRun) => Promise<Outcome>,
): Promise<Outcome> {
  const id = job.stepRules?.stable_id ?? job.jobId;
  const container = containerRunOf(launch, { stateDir: stateDirOf(job.terms), kind: 'job', id });
  if (container === undefined) return run(launch.argv);
  // A container without `--stop-timeout` gets as long to save as any other program. `late` is for a stop request that
  // follows the wait for the `docker` or `podman` client, which is part of that time.
  const early = { ...container, defaultStopSec: SAVE_MS / 1_000 };
  const late = { ...container, defaultStopSec: (SAVE_MS - CLIENT_MS) / 1_000 };
  // `detach` ends the wait for the container, because a stopping task has a time limit. It fires once the job is
  // aborted and its task is stopping, even if the abort came from an earlier cancel.
  const detach = new AbortController();
  const onAbort = (): void => {
    if (job.signal.aborted && (taskStopping?.aborted || job.reason === 'stopping')) detach.abort();
  };
  // Start the container's stop timeout as soon as `detach` fires, because a stopping task's time limit may end this
  // process before the `docker` or `podman` client has exited.
  detach.signal.addEventListener('abort', () => startStopTimeout(early));
  // A stopping task must end the daemons: a service manager would kill `podman stop` once the host has exited, and
  // nothing else would complete the stop. They first get their time to save. If the stop itself has aborted the job,
  // the client's run gives them that time, but after a cancel or a timeout it lasts only CLIENT_MS.
  const endsDaemons = new AbortController();
  const client: ClientRun = { endsDaemons: endsDaemons.signal };
  let saving: Promise<void> | undefined;
  detach.signal.addEventListener('abort', () => {
    if (job.reason === 'stopping' || client.marker === undefined) endsDaemons.abort();
    else saving = awaitSave(job, client.marker, forced).then(() => endsDaemons.abort());
  });
  onAbort();
  for (const signal of [job.signal, taskStopping]) signal?.addEventListener('abort', onAbort);
  const endKillOrder = onKillOrder(job.signal, () => killContainer(container));
  try {
    await stopEarlier(early, job, progress, detach.signal);
    const outcome = await run(container.argv, client);
    if (outcome.kind !== 'ended' || outcome.stopped === null) return outcome;
    const onWait = (): void => job.log.info('waiting for its container to stop');
    const options = { detach: detach.signal, clientMs: outcome.durationMs, onWait };
    const warning = await stopContainer(detach.signal.aborted ? early : late, options);
    // Do not warn if the task is stopping and the `docker` or `podman` client exited without SIGKILL, because the
    // client's exit normally means that its container has stopped.
    const isOrderlyStop = detach.signal.aborted && outcome.killedAfterMs === undefined;
    if (warning === undefined || isOrderlyStop) return outcome;
    if (saving !== undefined && livingMembers({ marker: client.marker ?? '', isTrusted: true }).length > 0)
      job.log.warn(`its task is stopping, so its container has at most ${SAVE_MS / 1_000} s left to save`);
    else job.log.warn(`the job has ended, but ${warning}`);
    return outcome;
  } finally {
    await saving;
    endKillOrder();
    for (const signal of [job.signal, taskStopping]) signal?.removeEventListener('abort', onAbort);
  }
}

/** Stops the container of an earlier attempt. The wait does not count towards the job's timeout. */
async function stopEarlier(
  container: ContainerRun,
  job: TaskContext,
  progress: TaskContext['progress'],
  detach: AbortSignal,
): Promise<void> {
  let hasWaited = false;
  const onWait = (): void => {
    hasWaited = true;
    if (!job.signal.aborted)
      progress({ stage: 'container', detail: 'waiting for the previous attempt to stop', held: true });
  };
  const warning = await stopContainer(container, { detach, onWait });
  // Report nothing if no running container had to be waited for. If `docker`, `podman` or the container engine is
  // missing, the job's own command will report that.
  if (!hasWaited || job.signal.aborted) return;
  progress({ stage: 'container' });
  if (warning !== undefined) job.log.warn(`the previous attempt has ended, but ${warning}`);
}

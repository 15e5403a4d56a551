/** Ends the container of a job whose program is `docker run` or `podman run`. */
import { type ContainerRun, containerRunOf, stateDirOf, stopContainer } from '@reelhost/daemon/internal';
import type { TaskContext } from '@reelhost/sdk';
import type { Launch } from './launch.js';

export class JobContainer {
  private constructor(
    readonly run: ContainerRun,
    private readonly job: TaskContext,
    private readonly taskEnded: AbortSignal | undefined,
  ) {}

  /** Undefined for any other program. */
  static of(launch: Launch, job: TaskContext, taskEnded: AbortSignal | undefined): JobContainer | undefined {
    const id = job.stepRules?.stable_id ?? job.jobId;
    const run = containerRunOf(launch, { stateDir: stateDirOf(job.terms), kind: 'job', id });
    return run && new JobContainer(run, job, taskEnded);
  }

  /** Stops the container of an earlier attempt. The wait does not count towards the job's timeout. */
  async stopEarlier(progress: TaskContext['progress']): Promise<void> {
    let hasWaited = false;
    const warning = await this.#stop(() => {
      hasWaited = true;
      progress({ stage: 'container', detail: 'waiting for the previous attempt to stop', held: true });
    });
    // Otherwise no container is known, and the command itself will report a missing client or engine.
    if (!hasWaited || this.job.signal.aborted) return;
    progress({ stage: 'container' });
    if (warning !== undefined) this.job.log.warn(`the previous attempt has ended, but ${warning}`);
  }

  /** Call it when the host has ended the client. */
  async stop(): Promise<void> {
    const warning = await this.#stop(() => this.job.log.info('waiting for its container to stop'));
    if (warning !== undefined) this.job.log.warn(`the job has ended, but ${warning}`);
  }

  /** A task that stops has a time limit, so it does not wait, even for a job that was cancelled before. */
  async #stop(onWait: () => void): Promise<string | undefined> {
    const { job, taskEnded } = this;
    const detach = new AbortController();
    const check = (): void => {
      if (job.reason === 'stopping' || taskEnded?.aborted) detach.abort();
    };
    check();
    for (const signal of [job.signal, taskEnded]) signal?.addEventListener('abort', check);
    const warning = await stopContainer(this.run, { detach: detach.signal, onWait });
    for (const signal of [job.signal, taskEnded]) signal?.removeEventListener('abort', check);
    return warning;
  }
}

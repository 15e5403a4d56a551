/**
 * Manages the container of one process of an executor whose command is `docker run` or `podman run`. That process is
 * called the client.
 *
 * Order of events: stop an earlier container → the client runs → it exits → stop its container → the exit is reported.
 */
import { type ContainerRun, containerRunOf, stopContainer } from '@reelhost/daemon/process/container-run';
import type { UpLog } from '../../client/state-dir/host-log.js';
import type { PartPlan } from '../../config/part.js';
import { MARK_VARIABLE } from './resident-process.js';

/**
 * Time for a stop request to reach the container engine before the host exits. After that exit, a service manager kills
 * the `docker` or `podman` process that sends the request.
 */
const HANDOVER_MS = 600;

/**
 * Returns the flag that tells a container its executor's name, if its jobs hold resources. A container inherits no
 * variables, so an SDK on the main socket would make up a name, and the broker would run its jobs without them. Put the
 * flag before the user's, so that the user's `--env` wins.
 *
 * A resident executor gets none: its process holds its resources anyway, and under its name another user's process on
 * the main socket would get no jobs. The socket is never set, because the container's user may be unable to open it.
 */
function nameFlags({ executor, rules, resident }: PartPlan): string[] {
  const holdsResources = rules?.exclusive === true || Object.keys(rules?.uses ?? {}).length > 0;
  return holdsResources && resident === undefined ? [`--env=REELHOST_EXECUTOR_NAME=${executor}`] : [];
}

export class ExecutorContainer {
  /**
   * The `docker run` or `podman run` process has exited. Send it no more signals, because its pid may be reused while
   * the container stops.
   */
  hasClientExited = false;
  /**
   * The `run` process has exited by itself, as with `-d`, so its container is not stopped, now or at the executor's
   * next start.
   */
  isLeftAlone = false;
  readonly #detach = new AbortController();

  private constructor(
    readonly run: ContainerRun,
    private readonly part: string,
    private readonly log: UpLog,
  ) {}

  /** Returns the container of a plan, or undefined if its command does not run one. */
  static of(plan: PartPlan, stateDir: string, log: UpLog): ExecutorContainer | undefined {
    // Drop the resident executor's marker variable, or the process that stops the container would inherit it, and be
    // killed as a leftover of the executor.
    const { [MARK_VARIABLE]: _mark, ...env } = plan.env;
    const command = { program: plan.file, argv: plan.args, cwd: plan.workingDir, env };
    const run = containerRunOf(command, { stateDir, kind: 'executor', id: plan.name });
    if (run === undefined) return undefined;
    const argv = run.argv.toSpliced(run.argv.indexOf('run') + 1, 0, ...nameFlags(plan));
    return new ExecutorContainer({ ...run, argv }, plan.name, log);
  }

  /** Stops the container of an earlier process. If the engine is missing, the command itself will report that. */
  async stopEarlier(): Promise<void> {
    await this.#stop();
  }

  /**
   * Call it when the `docker run` or `podman run` process has exited. It stops the container, unless that process has
   * exited by itself. `exitCode` is null if the process was killed.
   */
  async clientExited(exitCode: number | null, wasAsked: boolean): Promise<void> {
    this.hasClientExited = true;
    this.isLeftAlone = !wasAsked && exitCode !== null;
    if (this.isLeftAlone) return;
    const reason = await this.#stop();
    if (reason !== undefined) this.log('warn', 'up.container_may_run', { part: this.part, reason });
  }

  /** From now on, request the container's stop without waiting for the container to end. */
  detach(): void {
    this.#detach.abort();
  }

  #stop(): Promise<string | undefined> {
    const onWait = (): void => this.log('info', 'up.awaits_container', { part: this.part });
    return stopContainer(this.run, { detach: this.#detach.signal, handoverMs: HANDOVER_MS, onWait });
  }
}

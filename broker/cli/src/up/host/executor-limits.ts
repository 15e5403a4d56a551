/**
 * Enforces `timeout_sec` and `max_memory_gib` of `[[executor]]`. An executor whose work the broker reports as overdue
 * finishes its other jobs, and is replaced. One that exceeds its memory limit is killed at once, which the supervisor
 * treats as a crash.
 */
import { describeExcess } from '@reelhost/daemon/platform/memory-gauge';
import { inspect } from '../../client/connect/connection.js';
import { askBroker, readBrokerStatus } from '../../client/health/broker-status.js';
import { awaitedJobs, jobName } from '../../client/host/patience.js';
import type { UpLog } from '../../client/state-dir/host-log.js';
import type { PartView } from '../../config/part.js';
import type { Supervisor } from '../components/supervisor.js';
import { ExecutorMemory, MEASURED_VARIABLE } from '../os/executor-memory.js';
import type { HostParts } from './host-parts.js';

const MEMORY_POLL_MS = 250;
const TIME_POLL_MS = 1_000;
const ANSWER_WITHIN_MS = 5_000;
/** How long memory limits are suspended after the broker restarts, so that executors can reconnect and send results. */
const DELIVERS_WITHIN_MS = 15_000;

export class ExecutorLimits {
  /** The memory gauge of each executor's latest process, and why that process was killed, if it was. */
  readonly #memories = new Map<string, { readonly memory: ExecutorMemory; cause?: string }>();
  /** The limit that has caused each executor's last exit, if any. */
  readonly #lastCauses = new Map<string, string | undefined>();
  /**
   * For each overdue execution, the pid of the executor process to replace. If the work outlives that process, this
   * keeps the next process from being replaced too.
   */
  #blamed = new Map<string, number | null>();
  #timers: NodeJS.Timeout[] = [];
  #isAsking = false;
  #lastBrokerPid: number | null = null;
  #graceUntil = 0;

  constructor(
    private readonly host: HostParts,
    private readonly supervisor: Supervisor,
    private readonly log: UpLog,
  ) {}

  /**
   * Starts polling once a plan has a limit; call it for each new plan. A later plan without limits does not stop the
   * polling, because running work keeps a limit that was removed.
   */
  review(): void {
    const hasLimits = this.host.plan.parts.some(({ maxMemoryGib, rules }) => maxMemoryGib ?? rules?.timeout_ms);
    if (!hasLimits || this.#timers.length > 0) return;
    this.#timers = [
      setInterval(() => this.#checkMemory(), MEMORY_POLL_MS).unref(),
      setInterval(() => void this.#checkTime(), TIME_POLL_MS).unref(),
    ];
  }

  end(): void {
    for (const timer of this.#timers) clearInterval(timer);
  }

  /**
   * Records an executor's exit. If it was killed for its memory limit, returns a phrase "needed …" that explains this.
   */
  noteExit(executor: string): string | undefined {
    this.#lastCauses.set(executor, this.#memories.get(executor)?.cause);
    this.#memories.delete(executor);
    return this.#lastCauses.get(executor);
  }

  lastErrorOf({ executor = '', state }: PartView): string | undefined {
    const cause = state.lastExit === null ? undefined : this.#lastCauses.get(executor);
    return cause && `it ${cause}`;
  }

  #checkMemory(): void {
    // Kill nothing around a broker's restart, because the results of finished jobs then exist only in their executors.
    const brokerPid = pidOf(this.supervisor.part('broker'));
    if (this.#lastBrokerPid !== null && brokerPid !== this.#lastBrokerPid)
      this.#graceUntil = performance.now() + DELIVERS_WITHIN_MS;
    this.#lastBrokerPid = brokerPid ?? this.#lastBrokerPid;
    if (performance.now() < this.#graceUntil) return;
    for (const part of this.supervisor.parts) {
      const { name, executor, maxMemoryGib, env } = part;
      const pid = pidOf(part);
      if (executor === undefined || maxMemoryGib === undefined || pid === null) continue;
      let watched = this.#memories.get(executor);
      if (watched?.memory.pid !== pid) watched = { memory: new ExecutorMemory(pid, env[MEASURED_VARIABLE]) };
      this.#memories.set(executor, watched);
      const limitBytes = maxMemoryGib * 1024 ** 3;
      const bytes = watched.cause === undefined ? watched.memory.above(limitBytes) : undefined;
      if (bytes === undefined) continue;
      watched.cause = `needed ${describeExcess(bytes, limitBytes)}; raise its max_memory_gib`;
      this.log('warn', 'up.part_too_large', { part: name, pid, reason: watched.cause });
      watched.memory.kill();
    }
  }

  async #checkTime(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    const { socket } = this.host.plan.config;
    // Ignore a failed query, because a later poll still finds the overdue work: the supervisor restarts a silent
    // broker, and the journal keeps each job's elapsed time.
    const stats = await askBroker(socket, ANSWER_WITHIN_MS, (client) => inspect(client, 'stats')).catch(() => null);
    if (stats?.data.stuck_work?.some(({ overdue }) => overdue)) await this.#replaceOverdue();
    this.#isAsking = false;
  }

  async #replaceOverdue(): Promise<void> {
    const { host, supervisor } = this;
    const { parts } = supervisor;
    const status = await readBrokerStatus(host.plan.config.socket, ANSWER_WITHIN_MS);
    if (status.stats === null) return;
    const overdue = status.stats.stuck_work?.filter((work) => work.overdue) ?? [];
    const before = this.#blamed;
    this.#blamed = new Map();
    for (const { execution_id: id, job_id: jobId, task, executor } of overdue) {
      const part = parts.find((each) => each.executor === executor);
      const pid = before.has(id) ? (before.get(id) ?? null) : pidOf(part);
      this.#blamed.set(id, pid);
      if (part === undefined || pid === null || pid !== pidOf(supervisor.part(part.name))) continue;
      if (!before.has(id)) {
        this.log('warn', 'up.part_overdue', { part: part.name, pid, job: jobName({ jobId, task }) });
        if (!host.isStopping && host.leavesAfter(part.name) === null) host.replace(part.name, 'all');
        continue;
      }
      // Wait until the executor's only jobs are the overdue ones. If the broker has detached the overdue execution from
      // its job, and the executor runs a new attempt of that job, wait for that attempt too.
      const jobs = awaitedJobs(status, [executor], 'all');
      if (!jobs?.every(({ jobId }) => overdue.some((work) => work.job_id === jobId && !work.detached))) continue;
      // Force the stop, because the overdue work has already had its `stop_sec` to end.
      supervisor.hurry(part.name);
      if (!host.isStopping) host.replace(part.name, 'none');
    }
  }
}

function pidOf(part: PartView | undefined): number | null {
  return part?.state.phase === 'running' || part?.state.phase === 'stopping' ? part.state.pid : null;
}

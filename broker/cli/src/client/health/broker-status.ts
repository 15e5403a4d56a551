/** Asks the broker over its socket what it is doing. By default, each reply may take one second. */
import { existsSync } from 'node:fs';
import { EXECUTOR_FAULT_TASK, type ExecutorFault } from '@reelhost/daemon/host/executor-fault';
import type { RuntimeView, StatsView } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { textOf } from '../../core/json-fields.js';
import { codeOf, connectToAnyRelease, inspect } from '../connect/connection.js';
import { HostTooOld, isTooOld } from '../connect/older-host.js';
import { type Activity, findEntries, findHolder, inBatches, type JobEntry, readActivity } from '../jobs/history.js';

/** A job that occupies an executor. A job that is being cancelled still counts. */
export interface HeldJob {
  readonly jobId: string;
  readonly task: string;
  /** Whether the job would run again after a graceful interruption. */
  readonly repeatable: boolean;
  /** The ids of the running jobs that wait for this job, unless this job is a step. */
  readonly awaitedBy?: readonly string[];
  /** The job waits for an independent job that has no executor, or whose start time has not come. */
  readonly stalled?: true;
  /** The job waits for a queued job, which the host would not start while it is stopping. */
  readonly awaitsQueue?: true;
  /** The job has `awaitsQueue`, but submitted the queued jobs itself, so `stop --drain` would start them. */
  readonly awaitsOwn?: true;
  /** The job cannot end before a queued job that the current pause holds back. */
  readonly awaitsResume?: true;
}

/** An executor that is connected, or on standby. */
export interface ExecutorStatus {
  /** Its name in the configuration. */
  readonly name: string | null;
  readonly jobs: readonly HeldJob[];
  /** The id that the executor gave itself in `hello`. */
  readonly runtimeId: string;
  /** Its SDK or program, with the version. Null if it names none. */
  readonly software: string | null;
  /** Null if the broker knows no process for it. */
  readonly pid: number | null;
  /** The number of its slots in use. */
  readonly inFlight: number;
  /** The number of its slots. */
  readonly maxConcurrency: number;
  /**
   * How long the executor has been silent, in milliseconds, once it has missed a `ping`. Null while it answers, and
   * always for an executor without the protocol extension, which is never pinged.
   */
  readonly silentMs: number | null;
  /** Set while the executor is stopped for lack of work: `stopping`, `stopped` or `starting`. A job starts it again. */
  readonly standby?: string;
  /** The attributes that the executor declared for each task key, such as versions and digests. */
  readonly tasks: RuntimeView['tasks'];
}

/** The jobs that take a slot although their state is not `running`. */
interface SlotHolders {
  /** The jobs that wait only for their executor to leave standby. */
  readonly starting: readonly JobEntry[];
  /** The jobs that were cancelled or have timed out, but whose handlers have not returned. */
  readonly stopping: readonly JobEntry[];
}

/** The broker's status. `stats` is the broker's reply as described in docs/reference/local-protocol.md. */
export interface BrokerStatus {
  /** The broker has replied on its socket. */
  readonly answers: boolean;
  /** A stable code for why the broker does not answer. Null if it answers. */
  readonly code: 'broker_not_running' | 'broker_stuck' | 'socket_forbidden' | 'broker_failed' | null;
  /** Why the broker does not answer, in words. Null if it answers. */
  readonly reason: string | null;
  /** A socket file is there. */
  readonly socketExists: boolean;
  /** The broker's statistics. Null if it does not answer. */
  readonly stats: StatsView | null;
  /** The executors that serve tasks, with those tasks. */
  readonly executors: readonly ExecutorStatus[];
  /** All executors, including those that currently serve no task. */
  readonly connected: readonly Omit<ExecutorStatus, 'tasks'>[];
  /** The faults that keep connected executors from working, including executors that `executors` does not list. */
  readonly faults: readonly ExecutorFault[];
  /** What the host is doing. Null if the broker does not answer. */
  readonly activity: (Activity & SlotHolders) | null;
}

/** How long a caller that asks again, or that can do without an answer, waits for the connection and for each reply. */
export const ANSWER_WITHIN_MS = 1_000;
/**
 * How long a caller waits that asks only once. A working broker can take over a second while other programs use every
 * core.
 */
export const STUCK_AFTER_MS = 5_000;
const GATE_WITHIN_MS = 5_000;

/** Reads the broker's status. Never throws. @param withinMs the timeout for the connection and for each reply */
export async function readBrokerStatus(socket: string, withinMs = ANSWER_WITHIN_MS): Promise<BrokerStatus> {
  try {
    const { stats, runtimes, activity } = await askBroker(socket, withinMs, async (client) => {
      const [{ data: stats }, { data: runtimes }] = await Promise.all([
        inspect(client, 'stats'),
        inspect(client, 'runtimes'),
      ]);
      const [activity, starting, stopping] = await Promise.all([
        readActivity(client, new Date().setHours(0, 0, 0, 0), stats),
        readSlotHolders(client, stats, 'starting'),
        readSlotHolders(client, stats, 'stopping'),
      ]);
      return { stats, runtimes, activity: { ...activity, starting, stopping } };
    });
    const offering = runtimes
      .filter(({ tasks, tasks_omitted }) => Object.keys(tasks).length > 0 || tasks_omitted !== undefined)
      .map(readExecutor);
    const executors = offering.filter(({ tasks }) => !(EXECUTOR_FAULT_TASK in tasks));
    return {
      answers: true,
      code: null,
      reason: null,
      socketExists: true,
      stats,
      executors,
      connected: runtimes.map(readExecutor).map(({ tasks: _, ...connection }) => connection),
      faults: [...offering.flatMap(faultsOf), ...containerFaults(executors)],
      activity,
    };
  } catch (error) {
    const [code, reason] = failureOf(error, socket);
    return {
      answers: false,
      code,
      reason,
      socketExists: existsSync(socket),
      stats: null,
      executors: [],
      connected: [],
      faults: [],
      activity: null,
    };
  }
}

async function readSlotHolders(client: BrokerClient, stats: StatsView, reason: string): Promise<JobEntry[]> {
  const slots = stats.held_slots?.filter((slot) => slot.reason === reason) ?? [];
  const find = reason === 'starting' ? findHolder : findEntries;
  return (await inBatches(slots, ({ job_id }) => find(client, job_id))).flat();
}

/** Reads only the executors, which is cheaper than {@link readBrokerStatus} for callers that poll. Never throws. */
export async function readConnected(
  socket: string,
  withinMs: number,
): Promise<Pick<BrokerStatus, 'code' | 'connected'>> {
  try {
    const { data } = await askBroker(socket, withinMs, (client) => inspect(client, 'runtimes'));
    return { code: null, connected: data.map(readExecutor) };
  } catch (error) {
    return { code: failureOf(error, socket)[0], connected: [] };
  }
}

/**
 * Connects to the broker for the duration of `ask`. It accepts a host of any release, so that `status`, `doctor` and
 * `stop` can show and stop an old one.
 * @throws BrokerError; HostTooOld if such a host fails to answer `ask`
 */
export async function askBroker<T>(
  socket: string,
  withinMs: number,
  ask: (client: BrokerClient) => Promise<T>,
): Promise<T> {
  const limits = { connectTimeoutMs: withinMs, requestTimeoutMs: withinMs };
  const client = await connectToAnyRelease(socket, 'status', { ...limits, reconnect: false });
  try {
    return await ask(client);
  } catch (error) {
    throw isTooOld(client.terms.brokerVersion) ? new HostTooOld(client.terms.brokerVersion) : error;
  } finally {
    void client.close();
  }
}

/**
 * Refuses a host that is too old, for a command that reaches its host through files. A broker that does not answer is
 * not refused, because those files also work without one.
 * @throws HostTooOld
 */
export async function refuseOldHost(socket: string): Promise<void> {
  const running = await askBroker(socket, ANSWER_WITHIN_MS, async ({ terms }) => terms.brokerVersion).catch(
    () => undefined,
  );
  if (isTooOld(running)) throw new HostTooOld(running);
}

/**
 * Makes the broker read its policy and the host's pause again at once. A broker that does not answer sees a changed
 * pause at its next poll or start.
 */
export async function rereadGate(socket: string): Promise<void> {
  await askBroker(socket, GATE_WITHIN_MS, (client) => client.reloadPolicy()).catch(() => undefined);
}

function failureOf(error: unknown, socket: string): [BrokerStatus['code'], string] {
  switch (codeOf(error)) {
    case 'not_running':
      return ['broker_not_running', `nothing listens on ${socket}`];
    case 'connect_timeout':
    case 'request_timeout':
      return ['broker_stuck', 'it does not answer'];
    case 'socket_forbidden':
      return ['socket_forbidden', (error as Error).message];
    default:
      return ['broker_failed', (error as Error).message];
  }
}

function faultsOf({ tasks }: ExecutorStatus): ExecutorFault[] {
  const { code, message, fix } = tasks[EXECUTOR_FAULT_TASK]?.attributes ?? {};
  return typeof code === 'string' ? [{ code, message: textOf(message) ?? code, fix: textOf(fix) }] : [];
}

/**
 * Returns a fault if every executor reports that its container engine is unusable. The Remotion executor reports that
 * in the task attribute `containerReason` instead of as a fault, and stays registered.
 */
function containerFaults(executors: readonly ExecutorStatus[]): ExecutorFault[] {
  const reasons = executors.map(({ tasks }) =>
    Object.values(tasks)
      .map(({ attributes }) => textOf(attributes['containerReason']))
      .find((reason) => reason !== null),
  );
  const [message] = reasons;
  return message && !reasons.includes(undefined) ? [{ code: 'container_unavailable', message, fix: null }] : [];
}

export function readExecutor(runtime: RuntimeView): ExecutorStatus {
  return {
    name: runtime.name || null,
    jobs: (runtime.jobs ?? []).map(({ job_id, task, repeatable, awaited_by: awaitedBy, stalled, ...job }) => ({
      jobId: job_id,
      task,
      repeatable,
      ...(awaitedBy && { awaitedBy }),
      ...(stalled && { stalled }),
      ...(job.awaits_queue && { awaitsQueue: true }),
      ...(job.awaits_own && { awaitsOwn: true }),
      ...(job.awaits_resume && { awaitsResume: true }),
    })),
    runtimeId: runtime.runtime_id,
    software: runtime.software || null,
    pid: runtime.pid,
    inFlight: runtime.in_flight,
    maxConcurrency: runtime.max_concurrency,
    silentMs: runtime.silent_ms ?? null,
    ...(runtime.standby !== undefined && { standby: runtime.standby }),
    tasks: runtime.tasks,
  };
}

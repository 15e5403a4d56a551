/**
 * Implements the broker's client, which enqueues jobs, follows their outcomes, opens sessions and watches executors.
 *
 * The client reconnects by itself, sends repeatable requests again and renews watches. So an outcome reaches its handle
 * even if the broker restarts. Every `enqueue` has a job id, so a repeated one cannot make a second job.
 */
import {
  DEFAULT_CLOSE_GRACE_MS,
  type Envelope,
  type Inspectable,
  isJobId,
  type JsonValue,
  type Push,
  type RawJson,
  raw,
  submissionJobId,
} from '@reelhost/protocol';
import { type EndedJobs, rawMemberOf } from '@reelhost/protocol/internal';
import {
  ClientConnection,
  type ConnectionOwner,
  type ReplyWaitOptions,
  type StepOwnerOptions,
} from './client-connection.js';
import { type JobPage, type JobQuery, listedJobs } from './client-jobs.js';
import { type OutputOptions, readOutput } from './client-output.js';
import {
  type EnqueueRequest,
  enqueueFields,
  hasTerms,
  RUN_SCHEDULE,
  type ScheduleRequest,
  scheduleFields,
} from './client-requests.js';
import {
  type JobInfo,
  type RuntimeInfo,
  readJob,
  readRuntimes,
  readScheduleInfo,
  readSession,
  type ScheduleInfo,
  type SessionInfo,
} from './client-views.js';
import { BrokerError } from './errors.js';
import { stderrLog } from './event-log.js';
import type { EventListener } from './executor.js';
import type { ConnectionTerms } from './hello-reply.js';
import { type CancelReply, Handle, type JobHandle, type WatchedJob } from './job-handle.js';
import { JobWatches } from './job-watches.js';
import { type OpenClient, openClients } from './open-clients.js';
import { processFields } from './own-process.js';
import { RegistryWatch } from './registry-watch.js';
import { UnservedTasks } from './unserved-tasks.js';

/** How a client is set up. */
export interface ClientOptions {
  /** Default: the path of `resolveSocketPath`. */
  readonly socketPath?: string | undefined;
  /** Default: `client-<pid>`. */
  readonly runtimeId?: string | undefined;
  /** Name and version, for the broker's log. */
  readonly software?: string | undefined;
  /**
   * The id of the running job that waits for the jobs that this client watches. The watched jobs then start even during
   * a pause or a stop that lets the running job finish. If the wait can never end, inspecting the watched job shows why
   * in `waiting.endless`.
   */
  readonly withinJob?: string | undefined;
  /**
   * Declares that the job `withinJob` waits only for a limited time, so that the broker never reports its wait in
   * `waiting.endless`.
   */
  readonly timedWait?: boolean | undefined;
  /**
   * If true, a pause or a stop holds the watched jobs back, although the job `withinJob` waits for them. The exception
   * is `stop --drain`, which still starts those that `withinJob` has submitted itself.
   */
  readonly passiveWait?: boolean | undefined;
  /**
   * The running job that submits through this client. `stop --drain` finishes the submitted jobs if that job waits for
   * them. Default: `withinJob`, or else `REELHOST_JOB_ID`.
   */
  readonly fromJob?: string | undefined;
  /**
   * The pid of the client's parent process, if that is a shell within the job `withinJob`. The broker uses it to
   * recognise a step that a script runs as a background server.
   */
  readonly shellPid?: number | undefined;
  /**
   * Receives the client's events. By default, a line is printed on standard error if no executor serves a job's task.
   */
  readonly onEvent?: EventListener | undefined;
  /** How long `connect` waits for the first handshake; default 5,000. `Infinity` waits until a broker starts. */
  readonly connectTimeoutMs?: number | undefined;
  /** `connect` rejects at once when no broker listens or the socket is forbidden. Default false: it tries again. */
  readonly connectOnce?: boolean | undefined;
  /** If false, the first failed or lost connection closes the client and fails its requests. The default is true. */
  readonly reconnect?: boolean | undefined;
  /** How long a request waits for its reply, reconnects included; default 30,000. */
  readonly requestTimeoutMs?: number | undefined;
}

/** Selects what `inspect` returns. */
export interface InspectQuery {
  readonly id?: string | undefined;
  readonly limit?: number | undefined;
  readonly cursor?: string | undefined;
  readonly state?: string | undefined;
  /** Only jobs of these tasks. */
  readonly tasks?: readonly string[] | undefined;
  /** Only jobs of this queue. A broker before 0.17.0 ignores it. */
  readonly queue?: string | undefined;
  /** Leaves out steps and other parts of jobs. */
  readonly topLevel?: boolean | undefined;
  /** For `inspect('with_steps')`, which returns those of these jobs that have recorded steps. */
  readonly jobIds?: readonly string[] | undefined;
}

/** A session to open. */
export interface SessionRequest {
  readonly sessionId: string;
  readonly task: string;
  /** Labels to find the session again; at most 4 KiB. */
  readonly labels?: Readonly<Record<string, string>> | undefined;
}

/** A failed job that is queued again. */
export interface RetryReply {
  readonly job: JobInfo;
  /** The ids of the dependent jobs that had failed because of the retried job, and now wait for it again. */
  readonly revived: readonly string[];
}

/** A request to hold resources for work that is not a job. A connection can have only one hold. */
export interface HoldRequest {
  /** A random id that stays the same for the whole life of the client. */
  readonly id: string;
  /** The holder's name, which waiting jobs show as "held by the NAME". */
  readonly name: string;
  readonly uses?: EnqueueRequest['uses'];
  /** The named units to hold, by resource. By default the hold takes all of a resource's named units. */
  readonly units?: Readonly<Record<string, readonly string[]>> | undefined;
  /** The hold ends after this time unless it is extended. */
  readonly timeoutMs: number;
  /** If the resources are not granted, later jobs queue behind this client for as long as it repeats the request. */
  readonly waits?: boolean;
  /**
   * The client's own waiting requests for the resources, as distinct positive integers, oldest first. Each number keeps
   * its position in the broker's queue for as long as `hold` calls list it. The reply's `state` applies to the first
   * number.
   */
  readonly waiters?: readonly number[];
}

/** The reply to `hold`. Unless the state is `held`, `message` names the blocker. */
export interface HoldReply {
  readonly state: 'held' | 'wanted' | 'refused';
  readonly message: string;
}

const TERMS = 'priority, after, uses, exclusive and cwd';
const STEPS = 'steps and names of jobs';
const REPEATABLE = { repeatable: true };

/** Loads node:crypto on first use, so a client that only reads starts faster. */
const randomJobId = (): string => process.getBuiltinModule('node:crypto').randomBytes(16).toString('hex');

/** A connection to a broker. */
export class BrokerClient implements ConnectionOwner {
  readonly #event: EventListener;
  readonly #connection: ClientConnection;
  readonly #jobs: JobWatches;
  readonly #registry: RegistryWatch;
  readonly #unserved: UnservedTasks;
  readonly #open: OpenClient = {
    unref: () => this.#connection.unref(),
    isAwaited: () => this.#jobs.isAwaited || this.#registry.isAwaited || this.#onEnds !== undefined,
  };
  #onEnds: ((ended: EndedJobs) => void) | undefined;
  #process: ReturnType<typeof processFields> | undefined;

  private constructor(options: ClientOptions & ReplyWaitOptions & StepOwnerOptions) {
    this.#event = options.onEvent ?? stderrLog('client');
    const connection = {
      socketPath: options.socketPath,
      connectOnce: options.connectOnce ?? false,
      reconnect: options.reconnect ?? true,
      runtimeId: options.runtimeId ?? `client-${process.pid}`,
      software: options.software,
      withinJob: options.withinJob,
      timedWait: options.timedWait,
      passiveWait: options.passiveWait,
      fromJob: options.fromJob ?? options.withinJob ?? [process.env['REELHOST_JOB_ID']].find(isJobId),
      shellPid: options.shellPid,
      ownsSteps: options.ownsSteps,
      requestTimeoutMs: options.requestTimeoutMs ?? 30_000,
      connectTimeoutMs: options.connectTimeoutMs,
      keepsWaiting: options.keepsWaiting,
    };
    this.#connection = new ClientConnection(connection, this);
    this.#jobs = new JobWatches(this.#connection, this.#event);
    this.#registry = new RegistryWatch(this.#connection, this.#event);
    this.#unserved = new UnservedTasks(this.#event, async () => (await this.inspect('runtimes')).data);
  }

  /**
   * Connects to the broker.
   * @throws BrokerError `not_running`: no broker listens; `socket_forbidden`: the socket is another user's;
   * `connect_timeout`: no handshake in time
   * @throws InvalidSocketPath
   */
  static async connect(options: ClientOptions = {}): Promise<BrokerClient> {
    const client = new BrokerClient(options);
    await client.#connection.open(options.connectTimeoutMs ?? 5_000);
    return client;
  }

  /** The broker's version and limits on the current connection. */
  get terms(): ConnectionTerms {
    return this.#connection.terms;
  }

  /** Whether the broker is connected now. Requests wait for a connection. */
  get isConnected(): boolean {
    return this.#connection.isUp;
  }

  /**
   * Enqueues a job. If its id already exists, or if it is a step that the broker replays, this returns the existing
   * job.
   * @throws BrokerError `frame_too_large`, `step_rejected` with a reason …
   */
  async enqueue(request: EnqueueRequest): Promise<JobHandle> {
    const made = request.id ?? (request.submissionId === undefined ? randomJobId() : undefined);
    const jobId = made ?? submissionJobId(request.submissionId ?? '');
    if (request.sessionId !== undefined || request.secrets !== undefined) {
      this.#connection.requireExtension('sessions and secrets');
    }
    if ((request.name ?? request.step) !== undefined) this.#connection.requireExtension(STEPS);
    if (hasTerms(request)) this.#connection.requireExtension(TERMS);
    const known = this.#jobs.has(jobId);
    const watched = this.#jobs.watched(jobId);
    let accepted = watched;
    // If the broker replays a step, its reply names an earlier job. Watch that job at once, because its outcome follows
    // directly after the reply.
    const onReply = (reply: Envelope): void => {
      const named = reply.value('job_id');
      if (typeof named !== 'string' || named === jobId) return;
      accepted = this.#jobs.watched(named);
      if (!known) this.#jobs.fail(jobId, new BrokerError('not_found', `this step is job ${named}`));
    };
    watched.enqueuing += 1;
    try {
      const fields = enqueueFields(request, made, this.terms.extension);
      // Accept another job id in the reply for a step, which may be replayed. Also accept one from a plain Tay broker
      // for a `submissionId`, because Tay's specification leaves open how the job id is derived from it.
      const acceptsOtherJob = request.parent !== undefined || (made === undefined && !this.terms.extension);
      const requestOptions = { repeatable: true, jobId, acceptsOtherJob, onReply };
      const reply = await this.#connection.request('enqueue', fields, requestOptions);
      this.#jobs.poll(accepted.jobId);
      this.#unserved.enqueued(request.task, () => accepted.settled);
      return this.#handle(accepted, readJob(reply), reply.value('conflict') === true);
    } catch (error) {
      if (!known) this.#jobs.fail(jobId, error);
      throw error;
    } finally {
      watched.enqueuing -= 1;
    }
  }

  /** Follows a job that was enqueued before. */
  attach(jobId: string): JobHandle {
    const known = this.#jobs.has(jobId);
    const watched = this.#jobs.watched(jobId);
    if (!known && this.isConnected) this.#jobs.renew([jobId]);
    return this.#handle(watched, undefined, false);
  }

  /** A job as it is now. @throws BrokerError */
  async status(jobId: string): Promise<JobInfo> {
    return readJob(await this.#connection.request('status', { job_id: jobId }, REPEATABLE));
  }

  /** A page of jobs, newest first. Those of one final state come in the order of their ends. @throws BrokerError */
  async jobs({ state, task, queue, limit, cursor }: JobQuery = {}): Promise<JobPage> {
    const tasks = task === undefined ? undefined : [task];
    const { data, nextCursor } = await this.inspect('jobs', {
      state,
      tasks,
      queue,
      limit,
      cursor: cursor ?? undefined,
    });
    return { jobs: listedJobs(data, queue), nextCursor };
  }

  /**
   * The result of a completed job.
   * @throws BrokerError `result_not_ready`, `task_failed`, `job_cancelled`, `not_found` …
   */
  async result(jobId: string): Promise<{ readonly result: JsonValue; readonly resultJson: string }> {
    const reply = await this.#connection.request('result', { job_id: jobId }, REPEATABLE);
    const resultJson = reply.raw('result') ?? 'null';
    return { result: JSON.parse(resultJson) as JsonValue, resultJson };
  }

  /**
   * Cancels a job.
   * - With `waitMs`, the reply waits for the executor to end the job.
   * - With `ifWaiting`, the broker refuses to cancel a running job.
   * - `undelivered` reports that `jobId` is a step whose output this client cannot pass on to the job `withinJob`. The
   *   broker then does not let the current attempt of `withinJob` succeed.
   * - `step` names such a step if it could not be enqueued, and so has no job. The attempt can then still succeed if it
   *   enqueues that step later.
   * @throws BrokerError `cancel_rejected` …
   */
  async cancel(
    jobId: string,
    options: {
      readonly waitMs?: number | undefined;
      readonly ifWaiting?: boolean | undefined;
      readonly undelivered?: boolean | undefined;
      readonly step?: string | undefined;
    } = {},
  ): Promise<CancelReply> {
    const { waitMs, ifWaiting, undelivered, step } = options;
    // `cancel_id` keeps a resent request from cancelling a later retry of the job.
    const fields = { job_id: jobId, if_waiting: ifWaiting, undelivered, step, cancel_id: randomJobId() };
    const longPoll = (waitMs ?? 0) > 0;
    if (longPoll && !this.#connection.canLongPoll) {
      // No further long poll can be sent now, so cancel without waiting, and wait for the job's end afterwards.
      const now = readCancel(await this.#connection.request('cancel', fields, REPEATABLE));
      if (now.stopped !== false) return now;
    }
    const requestOptions = { repeatable: true, extraMs: waitMs, longPoll };
    return readCancel(await this.#connection.request('cancel', { ...fields, wait_ms: waitMs }, requestOptions));
  }

  /**
   * Queues a failed or cancelled job again under its id. `attach` follows the new run.
   * @throws BrokerError `retry_rejected` with a reason, `not_found`, `unknown_outcome`
   */
  async retry(jobId: string): Promise<RetryReply> {
    const reply = await this.#extended('retry', { job_id: jobId }, { repeatable: false });
    const revived = reply.value('revived');
    return { job: readJob(reply), revived: Array.isArray(revived) ? revived.map(String) : [] };
  }

  /**
   * Changes the priority of a waiting job, or of a running one that has steps.
   * @throws BrokerError `priority_rejected` with the reason `running` or `finished`, `not_found`
   */
  async setPriority(jobId: string, priority: number): Promise<void> {
    await this.#extended('set_priority', { job_id: jobId, priority });
  }

  /**
   * Removes a finished job with its result and output. Its id stays used: a repeated `enqueue` gets `job_expired`.
   * @throws BrokerError `remove_rejected` with a reason, `not_found`
   */
  async remove(jobId: string): Promise<void> {
    await this.#extended('remove', { job_id: jobId });
  }

  /**
   * Queues one job of a schedule now, and returns its id. Repeating the call with the same `submissionId` returns the
   * same job.
   * @throws BrokerError `run_rejected` with a reason, `schedule_not_found`
   * @internal
   */
  async [RUN_SCHEDULE](scheduleId: string, submissionId: string): Promise<string> {
    const reply = await this.#extended('run_schedule', { schedule_id: scheduleId, submission_id: submissionId });
    return String(reply.value('job_id'));
  }

  /**
   * For supervisors: notifies `listener` of the jobs that end from `since` on, in UTC ms. Call it again after a
   * reconnect.
   * @param missedSince also reports the jobs that the journal shows as ended since this time, whereas `since` covers
   * only those in the broker's memory
   */
  async watchEnds(since: number, listener: (ended: EndedJobs) => void, missedSince?: number): Promise<void> {
    this.#onEnds = listener;
    await this.#extended('watch_ends', { since, missed_since: missedSince }, { repeatable: false });
  }

  /** For supervisors: makes the broker read its policy file and the pause again. @throws BrokerError `invalid_policy` */
  async reloadPolicy(): Promise<void> {
    await this.#extended('reload_policy', {});
  }

  /**
   * For supervisors: notifies the broker that an executor's process has exited, and why. Resolves with the number of
   * jobs that the executor was running, and the number that it had finished since its previous exit.
   */
  async executorExited(
    name: string,
    reason: string,
    stderr?: string,
  ): Promise<{ readonly jobs: number; readonly finished?: number }> {
    const noted = await this.#extended('executor_exited', { name, reason, stderr });
    return { jobs: Number(noted.value('jobs') ?? 0), finished: Number(noted.value('finished') ?? 0) };
  }

  /**
   * Holds resources for work that is not a job, or extends the hold. The call never waits for the resources. The state
   * `wanted` means that this client still holds them, but a job waits for them. After a reconnect, call `hold` or
   * `release` again.
   */
  async hold(request: HoldRequest): Promise<HoldReply> {
    const { id, name, uses, units, timeoutMs, waits, waiters } = request;
    this.#process ??= processFields();
    const { pid, pid_namespace } = this.#process;
    const fields = { hold_id: id, name, uses, units, timeout_ms: timeoutMs, waits, waiters, pid, pid_namespace };
    const reply = await this.#extended('hold', fields, { repeatable: false });
    const state = reply.value('state');
    return {
      state: state === 'held' || state === 'wanted' ? state : 'refused',
      message: String(reply.value('message')),
    };
  }

  /** Ends a hold, if there is one with this id. @throws BrokerError */
  async release(holdId: string): Promise<void> {
    await this.#extended('release', { hold_id: holdId }, { repeatable: false });
  }

  /** Opens a session, or returns the open one with this id. @throws BrokerError */
  async openSession(session: SessionRequest): Promise<SessionInfo> {
    const { sessionId, task, labels } = session;
    return readSession(await this.#extended('open_session', { session_id: sessionId, task, labels }));
  }

  /** Closes a session and removes its directory. `reason` becomes its label `closeReason`. @throws BrokerError */
  async closeSession(
    sessionId: string,
    options: { readonly graceMs?: number | undefined; readonly reason?: string | undefined } = {},
  ): Promise<{ readonly session: SessionInfo; readonly stopped: boolean }> {
    const { graceMs, reason } = options;
    const fields = { session_id: sessionId, grace_ms: graceMs, reason };
    const reply = await this.#extended('close_session', fields, {
      longPoll: true,
      extraMs: graceMs ?? DEFAULT_CLOSE_GRACE_MS,
    });
    return { session: readSession(reply), stopped: reply.value('stopped') === true };
  }

  /** Yields the list of connected executors, now and after every change. A slow reader gets only the latest list. */
  watchRegistry(): AsyncIterable<RuntimeInfo[]> {
    return this.#registry.begin();
  }

  /** A page of the broker's state. @throws BrokerError */
  async inspect(
    what: Inspectable,
    query: InspectQuery = {},
  ): Promise<{ readonly data: JsonValue; readonly nextCursor: string | null }> {
    const { id, limit, cursor, state, tasks, queue, topLevel, jobIds } = query;
    const fields = { what, id, limit, cursor, state, tasks, queue, top_level: topLevel, job_ids: jobIds };
    const reply = await this.#extended('inspect', fields);
    const next = reply.value('next_cursor');
    return { data: reply.value('data') ?? null, nextCursor: typeof next === 'string' ? next : null };
  }

  /** The arguments of a job as they were sent. Undefined if they nest too deeply for a reply. @throws BrokerError */
  async argsOf(jobId: string): Promise<RawJson | undefined> {
    const reply = await this.#extended('inspect', { what: 'job', id: jobId });
    const text = rawMemberOf(reply.raw('data') ?? '{}', 'args') ?? 'null';
    return text === 'null' ? undefined : raw(text);
  }

  /** Creates a schedule, or replaces the one with the same `declarationId`. @throws BrokerError */
  async schedule(request: ScheduleRequest): Promise<ScheduleInfo> {
    if (request.name !== undefined) this.#connection.requireExtension(STEPS);
    if (hasTerms(request)) this.#connection.requireExtension(TERMS);
    const repeatable = request.declarationId !== undefined;
    return readScheduleInfo(await this.#connection.request('schedule', scheduleFields(request), { repeatable }));
  }

  /** Ends a schedule. @throws BrokerError */
  async cancelSchedule(scheduleId: string): Promise<ScheduleInfo> {
    const fields = { schedule_id: scheduleId };
    return readScheduleInfo(await this.#connection.request('cancel_schedule', fields, REPEATABLE));
  }

  /** Disconnects. Jobs go on. Handles without an outcome reject with `client_closed`. */
  async close(): Promise<void> {
    this.#connection.close();
  }

  // The methods of `ConnectionOwner` follow. They are not for users of a client.

  /** @internal */
  connected(): void {
    openClients.add(this.#open);
    this.#jobs.renewAll();
    this.#registry.renew();
    this.#event('client.connected', { extension: this.terms.extension });
  }

  /** @internal */
  disconnected(reason: unknown): void {
    this.#event('client.disconnected', { reason: reason instanceof Error ? reason.message : String(reason) });
  }

  /** @internal */
  pushed(push: Push, envelope: Envelope): void {
    switch (push.type) {
      case 'job_settled':
      case 'job_progress':
        this.#jobs.pushed(push);
        return;
      case 'registry_changed':
        this.#registry.push(readRuntimes(envelope));
        return;
      case 'jobs_ended':
        this.#onEnds?.(push);
        return;
      case 'ping':
      case 'execute':
      case 'cancel_execution':
        return;
    }
  }

  /** @internal */
  ended(error: unknown): void {
    openClients.delete(this.#open);
    this.#jobs.failAll(error);
    this.#registry.end();
  }

  async #extended(
    type: string,
    fields: Parameters<ClientConnection['request']>[1],
    options: { readonly repeatable?: boolean; readonly longPoll?: boolean; readonly extraMs?: number } = {},
  ): Promise<Envelope> {
    this.#connection.requireExtension(type);
    return this.#connection.request(type, fields, { repeatable: true, ...options });
  }

  #handle(watched: WatchedJob, job: JobInfo | undefined, conflict: boolean): JobHandle {
    const { jobId } = watched;
    const output = (options?: OutputOptions): ReturnType<JobHandle['output']> =>
      readOutput(this.#connection, jobId, options);
    return new Handle(watched, job, conflict, (options) => this.cancel(jobId, options), output);
  }
}

function readCancel(reply: Envelope): CancelReply {
  const stopped = reply.value('stopped');
  const ending = reply.value('parent_ending') === true && { parentEnding: true };
  return { job: readJob(reply), stopped: typeof stopped === 'boolean' ? stopped : undefined, ...ending };
}

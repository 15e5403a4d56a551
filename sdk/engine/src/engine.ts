/**
 * Gives work to the runners behind a gateway. Each piece of work is a function that receives a session and runs once
 * from start to end, even if its runner changes.
 *
 * An execution has one open session at a time, as the protocol requires. A second session of the same execution waits
 * here until the first has ended. Different executions never wait for each other.
 */
import { randomUUID } from 'node:crypto';
import { encode } from './encode/encode.js';
import type { Fleet } from './encode/job-group.js';
import type { EncodeOptions, EncodeRequest, EncodeResult } from './encode/request.js';
import { GatewayAway, Refused } from './errors.js';
import { type FileStore, gatewayFiles } from './files/file-store.js';
import { OP_LOGS, Places } from './files/places.js';
import { retryingStore } from './files/retrying-store.js';
import { CONTACT, type Contact, GatewayApi } from './gateway/gateway-api.js';
import { type JobOrder, oneLine } from './gateway/job.js';
import { ABANDON_AFTER_SEC, Keepalive } from './gateway/keepalive.js';
import { Lookahead } from './gateway/lookahead.js';
import { findRoute } from './gateway/routing.js';
import { MediaSession } from './media/media-session.js';
import { hashOf } from './restart/hash.js';
import { LogStore } from './restart/log-store.js';
import { OpLog } from './restart/op-log.js';
import type { SessionContext } from './session/context.js';
import { localJobIn } from './session/local-job.js';
import { CANCEL_WITHIN_MS, type Session } from './session/session.js';
import { TASK_JOB, type TaskJob } from './session/task-job.js';
import type { WorkOptions } from './work-options.js';
import { Journal } from './workspace/journal.js';
import { WorkspaceSession } from './workspace/workspace-session.js';

/** The gateway to use, and the identity of its client. */
export interface EngineOptions {
  /** The gateway's address, for example `https://gateway.example.com`. */
  readonly gateway: string;
  /**
   * The gateway's internal token. The type allows undefined so that you can pass an environment variable directly, but
   * the constructor throws if the token is missing.
   */
  readonly token: string | undefined;
  /** The organisation whose own runners do the work. Default: the runners that joined without one, and the pool. */
  readonly orgId?: string;
  /** The store through which files travel to and from runners. Default: the gateway's own store. */
  readonly files?: FileStore;
}

/** The organisation of runners that joined without naming one. */
const DEFAULT_ORG = 'default';
const MAX_TIMEOUT_SEC = 14_400;
const DEFAULT_IDLE_TIMEOUT_SEC = 1_800;
const WARN_AGAIN_MS = 600_000;

/** A client of one gateway, which can run any amount of work concurrently. */
export class Engine {
  readonly #api: GatewayApi;
  readonly #orgId: string | undefined;
  /** The store that holds the work's files. Use it to sign links to files, and to list or remove them. */
  readonly files: FileStore;
  readonly #ownFiles: FileStore | undefined;
  readonly #keepalive: Keepalive;
  readonly #lookahead = new Lookahead();
  readonly #warned = new Set<string>();
  /** By execution id, a promise that settles when that execution's latest session has ended. */
  readonly #executions = new Map<string, Promise<unknown>>();

  /** Makes no request. @throws TypeError if the address is wrong or the token is missing */
  constructor(options: EngineOptions) {
    const { token = '' } = options;
    if (token === '') throw new TypeError('the token is missing; the gateway keeps it in the file internal-token');
    this.#api = new GatewayApi(options.gateway, token, (options as { readonly [CONTACT]?: Contact })[CONTACT]);
    this.#orgId = options.orgId;
    this.#ownFiles = options.files;
    this.#keepalive = new Keepalive(this.#api);
    this.files = options.files ?? gatewayFiles(this.#api, options.orgId);
  }

  /** Runs video work. @throws EngineError, and whatever `work` throws */
  media<T>(
    work: (session: MediaSession) => Promise<T>,
    options: WorkOptions & { readonly jobType?: 'video.compile' | 'video.analyze.extract' } = {},
  ): Promise<T> {
    return this.#media(work, options, 'program');
  }

  #media<T>(
    work: (session: MediaSession) => Promise<T>,
    options: WorkOptions & { readonly jobType?: JobOrder['jobType'] },
    caller: 'program' | 'encode',
  ): Promise<T> {
    // An encode needs no log of ops, because it resumes from its work folder and never reuses an execution id.
    const isResumable = caller === 'program' && options.executionId !== undefined;
    const { jobType = 'video.compile' } = options;
    const task = (options as { readonly [TASK_JOB]?: TaskJob })[TASK_JOB];
    return this.#inTurn({ ...options, ...(task && { executionId: task.executionId }) }, async (ids) => {
      const spec = { ...ids, ...(jobType === 'video.compile' && { mode: 'Reencode' }) };
      const usual = this.#context(options, { ...ids, jobType, spec });
      const order = caller === 'encode' || task !== undefined ? withoutIdleLimit(usual.order) : usual.order;
      const context = { ...usual, order, task };
      const places = new Places(this.#filesFor(options), folderOf(options, 'sources', ids.executionId), options.signal);
      const log = isResumable ? this.#storedLog(options, context) : new OpLog();
      return await finished(new MediaSession(context, log, places), work).finally(() => this.#clean(log, places));
    });
  }

  /**
   * Runs an ffmpeg command or a preset on the fleet, from local files to local files, in chunks or in one piece.
   * @throws EngineError
   */
  encode(request: EncodeRequest, options: EncodeOptions = {}): Promise<EncodeResult> {
    return encode(this.#fleet, request, options);
  }

  get #fleet(): Fleet {
    return {
      api: this.#api,
      files: this.files,
      warn: (text) => this.#warn(text),
      media: (work, options) => this.#media(work, options, 'encode'),
      route: (options, retryOptions) => {
        const { order, mayMove } = this.#context(options, {
          jobType: 'video.compile',
          executionId: '',
          stepId: '',
          spec: {},
        });
        return findRoute(this.#api, order, mayMove, retryOptions);
      },
    };
  }

  /** Runs work in a Remotion project. @throws EngineError, and whatever `work` throws */
  workspace<T>(
    work: (session: WorkspaceSession) => Promise<T>,
    options: WorkOptions & { readonly template?: { readonly name: string; readonly version: string } } = {},
  ): Promise<T> {
    const { template = { name: 'remotion-basic', version: '1' } } = options;
    return this.#inTurn(options, async (ids) => {
      const spec = { executionId: ids.executionId, template };
      const context = this.#context(options, { ...ids, jobType: 'remotion.workspace-session', spec });
      const places = new Places(this.#filesFor(options), folderOf(options, 'sources', ids.executionId), options.signal);
      const folder = folderOf(options, 'agentFiles/sandbox-journal', ids.executionId);
      const journal = new Journal(places.store, folder, options.signal);
      const log = options.executionId === undefined ? new OpLog() : this.#storedLog(options, context);
      return await finished(new WorkspaceSession(context, log, places, journal), work).finally(() =>
        this.#clean(log, places, journal),
      );
    });
  }

  #storedLog(options: WorkOptions, { order, signal, onEvent, warn }: SessionContext): OpLog {
    const { onRestart } = options;
    if (![undefined, 'repeat', 'continue'].includes(onRestart))
      throw new Refused(`onRestart must be 'repeat' or 'continue', not ${JSON.stringify(onRestart)}`);
    const name = `${folderOf(options, 'sources', order.executionId)}${OP_LOGS}${hashOf(order.stepId)}`;
    return new OpLog({
      store: new LogStore(this.#filesFor(options), name, signal),
      work: {
        request: hashOf([order.jobType, order.spec, order.orgId, order.requires, order.maxOutputBytes]),
        onRestart,
        hasJournal: order.jobType === 'remotion.workspace-session',
      },
      warn: (why) => {
        onEvent?.({ type: 'warning', why });
        warn(why);
      },
    });
  }

  /**
   * Removes the work's files from the store. If a workspace run never got a session, or any run lacked
   * `onRestart`, the files of an earlier run are kept, so that the next run can still resume from them.
   */
  async #clean(log: OpLog, places: Places, journal?: Journal): Promise<void> {
    const keepsEarlier = (journal !== undefined && !log.hasOpened) || log.isAmbiguous;
    // Ignore a failure to remove the log of ops, because the store's own expiry removes it later.
    if (!(keepsEarlier && log.isRestart)) await log.remove(this.#filesForCleanup).catch(() => undefined);
    if (!keepsEarlier) await journal?.remove(this.#filesForCleanup);
    await (keepsEarlier ? places.cleanOwn(this.#filesForCleanup) : places.clean(this.#filesForCleanup, log.isRestart));
  }

  /**
   * Returns the store that the work uses while it runs. Its calls are retried during an outage: those to the gateway's
   * store for as long as an op would be, which is much longer than for `#filesForCleanup`.
   */
  #filesFor({ timeoutSec = MAX_TIMEOUT_SEC, signal }: WorkOptions): FileStore {
    if (this.#ownFiles !== undefined) return retryingStore(this.#ownFiles, signal);
    return gatewayFiles(this.#api, this.#orgId, (timeoutSec + 60) * 1_000, signal);
  }

  /**
   * The store through which the work's files are removed at its end. If the gateway is known to be down, each call is
   * tried only once, so that the cleanup does not delay the report of a cancel or an error.
   */
  get #filesForCleanup(): FileStore {
    return this.#api.outage === undefined ? this.files : (this.#ownFiles ?? gatewayFiles(this.#api, this.#orgId, 0));
  }

  #warn(text: string): void {
    // Warnings that differ only in their numbers count as the same warning.
    const kind = text.replace(/\b\d+\b/g, '');
    if (this.#warned.has(kind)) return;
    this.#warned.add(kind);
    setTimeout(() => this.#warned.delete(kind), WARN_AGAIN_MS).unref();
    process.emitWarning(text, 'ReelhostWarning');
  }

  #context(options: WorkOptions, job: Pick<JobOrder, 'jobType' | 'executionId' | 'stepId' | 'spec'>): SessionContext {
    const {
      target = this.#orgId === undefined ? 'CloudPool' : 'OrgRunner',
      timeoutSec = MAX_TIMEOUT_SEC,
      maxOutputBytes = 4 * 1024 ** 3,
      abandonAfterSec = options.executionId === undefined ? ABANDON_AFTER_SEC : undefined,
    } = options;
    const { signal, onEvent, startWithinSec, stalledAfterSec = 3_600, requires = {}, avoidRunners } = options;
    const name = options.name === undefined ? undefined : oneLine(options.name);
    const orgId = this.#orgId ?? DEFAULT_ORG;
    const { title, jobKey, openJobs } = localJobIn(options);
    return {
      api: this.#api,
      order: {
        ...job,
        name,
        ...(title !== undefined && { title: oneLine(title) }),
        ...(jobKey !== undefined && { jobKey }),
        orgId,
        target,
        timeoutSec,
        maxOutputBytes,
        requires,
        abandonAfterSec,
        ...(avoidRunners && { avoidRunners }),
        ...(options.priority !== undefined && { priority: options.priority }),
      },
      mayMove: this.#orgId === undefined && options.target === undefined,
      purpose: 'work',
      startWithinMs: startWithinSec === undefined ? undefined : startWithinSec * 1_000,
      stalledAfterMs: stalledAfterSec * 1_000,
      openJobs,
      keepalive: this.#keepalive,
      lookahead: this.#lookahead,
      warn: (text) => this.#warn(text),
      signal,
      onEvent,
    };
  }

  async #inTurn<T>(
    { executionId = randomUUID(), stepId = 'main' }: WorkOptions,
    work: (ids: { executionId: string; stepId: string }) => Promise<T>,
  ): Promise<T> {
    const before = this.#executions.get(executionId) ?? Promise.resolve();
    const result = before.then(() => work({ executionId, stepId }));
    const end = result.catch(() => undefined);
    this.#executions.set(executionId, end);
    try {
      return await result;
    } finally {
      if (this.#executions.get(executionId) === end) this.#executions.delete(executionId);
    }
  }
}

/**
 * Raises the job's idle limit to its whole time limit, because an encode or a task on the fleet may transfer files for
 * hours between two ops. If this process dies, the gateway still ends the job after `abandonAfterSec`. If that option
 * is unset or exceeds the default idle limit, the idle limit is not raised.
 */
function withoutIdleLimit(order: JobOrder): JobOrder {
  const { abandonAfterSec = Number.POSITIVE_INFINITY, timeoutSec } = order;
  if (abandonAfterSec > DEFAULT_IDLE_TIMEOUT_SEC) return order;
  return { ...order, idleTimeoutSec: Math.min(timeoutSec, MAX_TIMEOUT_SEC) };
}

function folderOf({ projectId }: WorkOptions, name: string, executionId: string): string {
  return `projects/${encodeURIComponent(projectId ?? executionId)}/${name}/${encodeURIComponent(executionId)}/`;
}

/** Closes the session after the work, or stops it if the work failed. */
async function finished<S extends Session, T>(session: S, work: (session: S) => Promise<T>): Promise<T> {
  try {
    const result = await work(session);
    await session.close();
    return result;
  } catch (error) {
    // After `GatewayAway`, try only once to end the job, because the gateway has already been retried for long enough.
    // If that try fails, the gateway later ends the job as abandoned or idle.
    await session.fail(error, error instanceof GatewayAway ? 0 : CANCEL_WITHIN_MS);
    throw error;
  }
}

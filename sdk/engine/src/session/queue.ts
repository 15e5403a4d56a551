/** Waits in the gateway's queue until a runner has taken the job. */

import { backoffMs } from '@reelhost/daemon/backoff';
import { NoRunner, Refused } from '../errors.js';
import { type RetryOptions, sleep } from '../gateway/gateway-api.js';
import { isOver, type JobOrder, type OpenJob, readJob, whyOver } from '../gateway/job.js';
import { findRoute, type Route } from '../gateway/routing.js';
import type { SessionContext } from './context.js';

const POLL = { firstMs: 100, maxMs: 1_000 };
/** How long a job waits before the client first asks the gateway why it has not started, and reports the wait. */
const FIRST_ROUTE_MS = 700;
const ROUTE_EVERY_MS = 10_000;
/**
 * How often to ask the gateway about a task that no runner offers yet. The first runner that offers it may connect at
 * the other target (the pool or the organisation's own runners), where the job must then be ordered again.
 */
const UNOFFERED_EVERY_MS = 2_000;
/**
 * Raises `UNOFFERED_EVERY_MS` to this much per job of the client, up to `ROUTE_EVERY_MS`. Each job polls separately and
 * may wait all night, so a large batch would otherwise flood the gateway.
 */
const UNOFFERED_MS_PER_JOB = 250;
/** If a running job has no session after this long, its execution is assumed to have another open session. */
const SESSION_WITHIN_MS = 15_000;

/** One wait for a runner. It spans several gateway jobs if the job is ordered again while it is queued. */
export class QueueWait {
  readonly limitMs: number;
  #since = Date.now();

  constructor(
    private readonly context: SessionContext,
    private readonly onWaiting: (route: Route) => void,
    /** Returns an order that avoids fewer runners, or undefined if the job should keep waiting with its current one. */
    private readonly reconsider: (route: Route, unreachableMs: number) => Promise<JobOrder | undefined>,
  ) {
    this.limitMs = context.startWithinMs ?? context.stalledAfterMs;
  }

  get retryOptions(): RetryOptions {
    return { until: this.#since + this.limitMs, signal: this.context.signal };
  }

  /**
   * Polls a job until it runs, or until the work would have better chances with another target or fewer avoided
   * runners.
   * @returns the running job, or the order with which the caller should replace the queued job
   * @throws NoRunner, JobLost, Cancelled, Refused
   */
  async start(jobId: string, order: JobOrder): Promise<OpenJob | JobOrder> {
    const { api, signal } = this.context;
    let routeAt = Date.now() + FIRST_ROUTE_MS;
    let reachableAt = Date.now();
    let runningSince: number | undefined;
    let waitSec = 0;
    for (let polls = 0; ; polls += 1) {
      const job = await readJob(api, jobId, this.retryOptions, waitSec, 'started');
      const { state, sessionId, runnerId, runnerName } = job;
      if (isOver(job)) throw whyOver(job);
      if (state === 'Running' && typeof sessionId === 'string') {
        return {
          jobId,
          sessionId,
          runnerId: typeof runnerId === 'string' ? runnerId : undefined,
          ...(typeof runnerName === 'string' && { runnerName }),
        };
      }
      if (state === 'Running') {
        runningSince ??= Date.now();
        if (Date.now() > runningSince + SESSION_WITHIN_MS) {
          throw new Refused(`the execution ${order.executionId} has another open session: close it first`);
        }
      } else if (Date.now() >= Math.min(routeAt, this.retryOptions.until)) {
        const route = await this.#review(order);
        if (route.reason !== 'avoided') reachableAt = Date.now();
        if (state === 'Queued' && route.target !== order.target) return { ...order, target: route.target };
        const looser = state === 'Queued' && (await this.reconsider(route, Date.now() - reachableAt));
        if (looser) return looser;
        routeAt = Date.now() + this.#pauseAfter(route);
      }
      // Long-poll only a gateway that reports `waiting`. One that implements only ReelBolt's specification would hold
      // the request until the job has ended.
      const canWait = 'waiting' in job && state !== 'Running';
      waitSec = canWait ? Math.max(1, Math.ceil((Math.min(routeAt, this.retryOptions.until) - Date.now()) / 1_000)) : 0;
      if (!canWait) await sleep(backoffMs(POLL, polls), signal);
    }
  }

  #pauseAfter({ reason }: Route): number {
    const { mayMove, task, keepalive } = this.context;
    if (!mayMove || task === undefined || (reason !== 'no_runner' && reason !== 'unmet')) return ROUTE_EVERY_MS;
    return Math.min(ROUTE_EVERY_MS, Math.max(UNOFFERED_EVERY_MS, keepalive.size * UNOFFERED_MS_PER_JOB));
  }

  async #review(order: JobOrder): Promise<Route> {
    const { api, mayMove, startWithinMs } = this.context;
    const route = await findRoute(api, order, mayMove, this.retryOptions);
    // A wait for busy runners does not count as stalled, even if one job takes hours, because every job has a time
    // limit.
    const isMoving = route.reason === 'busy' && (route.canSteer || route.freeSlots === 0);
    if (isMoving && startWithinMs === undefined) this.#since = Date.now();
    else if (Date.now() >= this.retryOptions.until) {
      throw new NoRunner(`no runner took the work within ${Math.round(this.limitMs / 1_000)} s: ${route.message}`);
    }
    this.onWaiting(route);
    return route;
  }
}

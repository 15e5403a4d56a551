/** Reports why an encode makes no progress. A queued job is not reported while another job of the encode runs. */
import type { SessionEvent } from '../session/context.js';
import type { Fleet } from './job-group.js';

export interface Wait {
  readonly why: string;
  /** The runners are only busy, so the wait ends by itself. */
  readonly isBusy: boolean;
}

const POLL_EVERY_MS = 500;

/**
 * Runs `work` with a wrapper of `fleet` that watches its jobs, and calls `onWaiting` when the reason to wait changes.
 */
export async function withWaits<T>(
  fleet: Fleet,
  onWaiting: (wait: Wait | undefined) => void,
  work: (fleet: Fleet) => Promise<T>,
): Promise<T> {
  const jobs = new Set<{ runs?: boolean; wait?: Wait | undefined }>();
  /**
   * Why no runner can take the jobs, according to the gateway's latest routing answer. That answer arrives before the
   * first upload, which may take hours, so the reason can be reported early.
   */
  let unserved: Wait | undefined;
  let reported: string | undefined;
  const reason = (): Wait | undefined => {
    if (fleet.api.outage !== undefined)
      return { why: `the gateway is unavailable: ${fleet.api.outage}`, isBusy: false };
    if (jobs.size === 0 || [...jobs].some(({ runs }) => runs)) return undefined;
    return unserved ?? [...jobs].find(({ wait }) => wait !== undefined)?.wait;
  };
  const route: Fleet['route'] = async (options, retryOptions) => {
    const found = await fleet.route(options, retryOptions);
    unserved =
      found.reason === 'busy' || found.reason === 'avoided' ? undefined : { why: found.message, isBusy: false };
    return found;
  };
  const media: Fleet['media'] = (session, options) => {
    const job = {};
    const onEvent = (event: SessionEvent): void => {
      if (event.type === 'waiting' || event.type === 'opened') {
        const wait = event.type === 'waiting' ? { why: event.why, isBusy: event.isBusy === true } : undefined;
        Object.assign(job, { runs: wait === undefined, wait });
        unserved = undefined;
      }
      options.onEvent?.(event);
    };
    jobs.add(job);
    return fleet.media(session, { ...options, onEvent }).finally(() => jobs.delete(job));
  };
  const timer = setInterval(() => {
    const wait = reason();
    if (wait?.why === reported) return;
    reported = wait?.why;
    onWaiting(wait);
  }, POLL_EVERY_MS);
  return await work({ ...fleet, route, media }).finally(() => clearInterval(timer));
}

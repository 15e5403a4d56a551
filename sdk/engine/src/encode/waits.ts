/** Says why an encode stands still. One of its jobs in the queue is no reason while another runs. */
import type { SessionEvent } from '../context.js';
import type { Fleet } from './job-group.js';

const LOOK_EVERY_MS = 500;

/** Runs `work` on an observed fleet, and reports each change of the reason. */
export async function withWaits<T>(
  fleet: Fleet,
  onWaiting: (why: string | undefined) => void,
  work: (fleet: Fleet) => Promise<T>,
): Promise<T> {
  const jobs = new Set<{ runs?: boolean; why?: string | undefined }>();
  /** Known before the first upload, which may take hours. */
  let unserved: string | undefined;
  let told: string | undefined;
  const reason = (): string | undefined => {
    if (fleet.api.outage !== undefined) return `the gateway is unavailable: ${fleet.api.outage}`;
    if (jobs.size === 0 || [...jobs].some(({ runs }) => runs)) return undefined;
    return unserved ?? [...jobs].find(({ why }) => why !== undefined)?.why;
  };
  const route: Fleet['route'] = async (options, patience) => {
    const found = await fleet.route(options, patience);
    unserved = found.reason === 'busy' || found.reason === 'avoided' ? undefined : found.message;
    return found;
  };
  const media: Fleet['media'] = (session, options) => {
    const job = {};
    const onEvent = (event: SessionEvent): void => {
      if (event.type === 'waiting' || event.type === 'opened') {
        Object.assign(job, event.type === 'opened' ? { runs: true } : { runs: false, why: event.why });
        unserved = undefined;
      }
      options.onEvent?.(event);
    };
    jobs.add(job);
    return fleet.media(session, { ...options, onEvent }).finally(() => jobs.delete(job));
  };
  const timer = setInterval(() => {
    if (reason() === told) return;
    told = reason();
    onWaiting(told);
  }, LOOK_EVERY_MS);
  return await work({ ...fleet, route, media }).finally(() => clearInterval(timer));
}

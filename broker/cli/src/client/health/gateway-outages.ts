/** Collects the gateway outages that running jobs report, with one entry for each gateway. */
import { type GatewayOutage, outageIn } from '@reelhost/daemon/gateway/gateway-outage';
import { formatMoment } from '../../terminal/amounts.js';
import { plain } from '../../terminal/terminal.js';
import type { Broker } from '../connect/connection.js';
import { entryOf, type JobEntry, newestJobs } from '../jobs/history.js';
import type { Trouble } from './trouble.js';

export function outagesOf(jobs: readonly JobEntry[]): GatewayOutage[] {
  const reported = jobs
    .flatMap(({ from, ops, currentSteps = [] }) => (from === 'local' ? [...ops, ...currentSteps] : []))
    .flatMap(({ state, progress }) => (state === 'running' && outageIn(progress)) || [])
    .sort((a, b) => (a.answeredAt ?? 0) - (b.answeredAt ?? 0));
  return [...new Map(reported.map((outage) => [outage.gateway, outage])).values()];
}

/** Reads the gateway outages that running jobs and steps report, optionally only those of some tasks. */
export async function readOutages(client: Broker, tasks?: readonly string[]): Promise<GatewayOutage[]> {
  const jobs: JobEntry[] = [];
  for await (const page of newestJobs(client, () => Number.POSITIVE_INFINITY, { state: 'executing', tasks }))
    jobs.push(...page.map((job) => entryOf([job])));
  return outagesOf(jobs);
}

export function outageWarning({ gateway, why, answeredAt }: GatewayOutage): Trouble {
  const since =
    answeredAt === undefined
      ? 'it has not answered this host yet'
      : `it has not answered since ${formatMoment(new Date(answeredAt))}`;
  return {
    code: 'gateway_unavailable',
    message: `the gateway is unavailable: ${since}`,
    fix: plain(`check ${gateway} (${why})`),
  };
}

export function outageText(outage: GatewayOutage): string {
  const { message, fix } = outageWarning(outage);
  return `warning: ${message}\n  ${fix}`;
}

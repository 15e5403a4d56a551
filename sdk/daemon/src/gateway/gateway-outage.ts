/** Reports in a job's progress that its gateway is unavailable. The report ends with the job, so it cannot go stale. */
import type { ProgressReport } from '@reelhost/protocol';
import type { ReportedFacts } from '@reelhost/protocol/internal';

export interface GatewayOutage {
  readonly gateway: string;
  /** Why the latest request failed. */
  readonly why: string;
  /** When the gateway last answered this host, in Unix milliseconds. */
  readonly answeredAt: number | undefined;
}

const MAX_WHY_CHARS = 120;

export function outageReport({ gateway, why: error, answeredAt }: GatewayOutage): ProgressReport {
  const why = error.replace(/[^!-~]+/g, ' ').slice(0, MAX_WHY_CHARS);
  const when = answeredAt === undefined ? 'yet' : `since ${new Date(answeredAt).toISOString()}`;
  return {
    stage: 'waiting',
    detail: `waiting for the fleet: the gateway is unavailable: ${why} (${gateway}, no answer ${when})`,
    outage: { gateway, why, ...(answeredAt !== undefined && { since: answeredAt }) },
  };
}

/** Returns the outage that a progress report describes, or undefined for any other report. */
export function outageIn(report: ReportedFacts | null): GatewayOutage | undefined {
  const outage = report?.outage;
  return outage && { gateway: outage.gateway, why: outage.why, answeredAt: outage.since };
}

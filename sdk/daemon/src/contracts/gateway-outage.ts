/** How a job's progress reports that its gateway is unavailable. The report ends with the job, so it cannot go stale. */

export interface GatewayOutage {
  readonly gateway: string;
  /** Why the latest request failed. */
  readonly why: string;
  /** The gateway's last answer to this host, in Unix milliseconds. */
  readonly answeredAt: number | undefined;
}

const START = 'waiting for the fleet: the gateway is unavailable: ';
const DETAIL = new RegExp(`^${START}(.*) \\((\\S+), no answer (?:yet|since (\\S+))\\)$`);
const MAX_WHY_CHARS = 120;

/** The `detail` for the stage `waiting`. */
export function outageDetail({ gateway, why, answeredAt }: GatewayOutage): string {
  const when = answeredAt === undefined ? 'yet' : `since ${new Date(answeredAt).toISOString()}`;
  return `${START}${why.replace(/[^!-~]+/g, ' ').slice(0, MAX_WHY_CHARS)} (${gateway}, no answer ${when})`;
}

/** Undefined for any other `detail`. */
export function outageIn(detail: string | null | undefined): GatewayOutage | undefined {
  const [, why = '', gateway, since = ''] = DETAIL.exec(detail ?? '') ?? [];
  return gateway === undefined ? undefined : { gateway, why, answeredAt: Date.parse(since) || undefined };
}

/** Asks the gateway which runners could take a job. */
import type { GatewayApi, Json, RetryOptions } from './gateway-api.js';
import type { JobOrder, Target } from './job.js';

/** The values of {@link Prospect.reason}, from the most to the least promising for a job. */
const REASONS = ['busy', 'unavailable', 'avoided', 'unmet', 'no_runner'] as const;

/** The gateway's answer on whether one target, an organisation's own runners or the pool, can take a job. */
export interface Prospect {
  /**
   * `busy`: matching runners accept work, though they may have no free slot. `unavailable`: they are paused, draining
   * or quarantined.
   */
  readonly reason: (typeof REASONS)[number];
  readonly message: string;
  /** What the closest runner lacks, such as `encoders: libx265`. */
  readonly unmet?: string | null;
  /** How many runners could take the job now. */
  readonly runners: number;
  readonly freeSlots: number;
  /**
   * How many runners have a free slot and report that they could start the job's task now. It is absent at a gateway
   * that implements only ReelBolt's specification.
   */
  readonly readyRunners?: number;
}

export interface Route extends Prospect {
  readonly target: Target;
  /** The names of requirements that this gateway ignores. */
  readonly unchecked: readonly string[];
  /** Whether the gateway supports `avoidRunners`. False for one that implements only ReelBolt's specification. */
  readonly canSteer: boolean;
}

interface ListedRunner {
  readonly runnerId: string;
  readonly kind: string;
  readonly freeSlots: number;
  readonly capabilities?: Json;
}

const SPECIFIED_REQUIREMENTS = ['runtimeImageDigest', 'fontsetVersion'];
/** Runners reconnect within this time after an outage of the gateway. */
const RECONNECT_MS = 90_000;
const REBOOT_MS = 300_000;

/**
 * Asks the gateway whether runners at the job's target can take it. With `mayMove`, the result is for the other target
 * (the pool or the organisation's own runners) if the job's chances are better there.
 */
export async function findRoute(
  api: GatewayApi,
  order: JobOrder,
  mayMove: boolean,
  retryOptions: RetryOptions,
): Promise<Route> {
  const { orgId, jobType, requires, avoidRunners, maxOutputBytes } = order;
  const question = { orgId, jobType, requires, avoidRunners, limits: { maxOutputBytes } };
  const { body } = await api.call('POST', '/routing', question, retryOptions);
  const canSteer = body[order.target] !== undefined;
  const unchecked = canSteer
    ? (body['uncheckedRequires'] as string[])
    : Object.keys(requires).filter((name) => !SPECIFIED_REQUIREMENTS.includes(name));
  const routeTo = async (target: Target): Promise<Route> => {
    const prospect = canSteer ? (body[target] as Prospect) : guess(await runnersOf(api, { ...order, target }));
    const whose = target === 'CloudPool' ? " in the gateway's pool" : ` for ${orgId}`;
    const ops = Array.isArray(requires['ops']) && requires['ops'].join(', ').replace(/^task\./, 'the task ');
    const none = `no runner with ${jobType.startsWith('remotion.') ? 'Remotion' : ops || 'ffmpeg'} is connected${mayMove ? '' : whose}`;
    return { ...prospect, ...(prospect.reason === 'no_runner' && { message: none }), target, unchecked, canSteer };
  };
  const own = await routeTo(order.target);
  if (!mayMove) return own;
  const other = await routeTo(order.target === 'CloudPool' ? 'OrgRunner' : 'CloudPool');
  const gain = REASONS.indexOf(own.reason) - REASONS.indexOf(other.reason) || other.freeSlots - own.freeSlots;
  return gain > 0 ? other : own;
}

/**
 * Lists the runners of the order's target that offer its job type. The list may be incomplete, because each replica of
 * a gateway lists only the runners that are connected to it.
 */
export async function runnersOf(api: GatewayApi, { orgId, jobType, target }: JobOrder): Promise<ListedRunner[]> {
  const path = `/runners?org=${encodeURIComponent(orgId)}&caps=${jobType}`;
  const answer = await api.call('GET', path, undefined, { until: 0 }).catch(() => undefined);
  const kind = target === 'CloudPool' ? 'CloudPool' : 'Desktop';
  return ((answer?.body['runners'] ?? []) as ListedRunner[]).filter((runner) => runner.kind === kind);
}

/** Whether more runners are likely to connect soon: the gateway has just restarted, or a host has just left. */
export async function expectsRunners(
  api: GatewayApi,
  { orgId }: JobOrder,
  retryOptions: RetryOptions,
): Promise<boolean> {
  const { at, machines } = (await api.call('GET', '/fleet?find=away', undefined, retryOptions)).body;
  const { list = [] } = (machines ?? {}) as { list?: readonly Json[] };
  const hasJustLeft = ({ state, since, orgId: owner }: Json): boolean =>
    state === 'away' && (owner ?? orgId) === orgId && Date.parse(String(at)) - Date.parse(String(since)) < REBOOT_MS;
  return Date.now() - api.awayAt < RECONNECT_MS || list.some(hasJustLeft);
}

function guess(runners: readonly ListedRunner[]): Prospect {
  const freeSlots = runners.reduce((sum, runner) => sum + runner.freeSlots, 0);
  const reason = runners.length === 0 ? 'no_runner' : 'busy';
  return { reason, message: `${runners.length} runners are busy or do not match`, runners: runners.length, freeSlots };
}

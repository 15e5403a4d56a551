/**
 * Derives the host's capabilities, and checks an offered job against them. The bridge announces a job type while an
 * executor that serves it is connected to the broker (specification: Capabilities). The operator must name any job type
 * that the specification does not define.
 */
import { jobTypeOfTask, sessionTaskKey } from '@reelhost/protocol';
import {
  type Assign,
  CONTAINER_JOB_TYPE,
  CONTAINER_MODES,
  compareVersions,
  hostNameOf,
  JOB_TYPES,
  type RejectReason,
  type RunnerDraft,
} from '@reelhost/reelbolt-protocol';
import { isKeptForTasks, ONLY_TASKS } from '@reelhost/reelbolt-protocol/requirements';
import type { RegisteredRuntime } from '../../../core/work.js';

type HelloCapabilities = Extract<RunnerDraft, { type: 'hello' }>['payload']['capabilities'];
type Fixed = 'protocolVersion' | 'agentVersion' | 'os' | 'arch' | 'slots';
/** `hello.capabilities` without the parts that never change (specification: Capabilities). */
export type Capabilities = Readonly<Omit<HelloCapabilities, Fixed>>;

export const NO_CAPABILITIES: Capabilities = {
  jobTypes: [],
  container: 'none',
  runtimeImageDigest: null,
  ffmpegVersion: 'none',
  fontsetVersion: '0',
  maxOutputBytes: 0,
};

/** A version or digest is cut to this many characters, so that a longer one does not make `hello` invalid. */
const TEXT_LENGTH = 256;
const NAME = /^[\w.:-]{1,64}$/;
const MAX_HARDWARE_ENCODERS = 64;
/**
 * The size limit of each list as JSON. Lists and labels together fit the 32 KiB of capabilities that a gateway stores.
 */
const LIST_BYTES = { encoders: 6_000, filters: 10_000, ops: 3_000, hardwareEncoders: 2_000 } as const;
export const MAX_BLOCKED_OPS = 64;
const MAX_LIST_ENTRIES = 2_048;

/**
 * Derives the capabilities from the executors registered at the broker. `named` lists job types that the gateway knows
 * beyond those of the specification.
 *
 * Any executor of a job type may get the job, so the lowest version and the smallest `maxOutputBytes` are announced. An
 * executor without `maxOutputBytes` has no limit. `CONTAINER_JOB_TYPE` is announced only if its executor has a
 * container engine (specification: Capabilities, first rule).
 */
export function capabilitiesOf(runtimes: readonly RegisteredRuntime[], named: readonly string[] = []): Capabilities {
  const served = runtimes.flatMap((runtime) =>
    Object.entries(runtime.tasks).flatMap(([key, task]) => {
      const jobType = jobTypeOfTask(key);
      // A task that declares `ops` serves them within other executors' sessions, so it provides no job type.
      if (jobType === undefined || task.ops !== undefined) return [];
      if (![...JOB_TYPES, ...named.map(hostNameOf)].includes(jobType)) return [];
      return [{ jobType, attributes: task.attributes ?? {} }];
    }),
  );
  const workspace = served.find(
    ({ jobType, attributes }) =>
      jobType === CONTAINER_JOB_TYPE && ['docker', 'podman'].some((engine) => engine === attributes['container']),
  );
  const offered = served.filter((task) => task.jobType !== CONTAINER_JOB_TYPE || task === workspace);
  const media = offered.filter((task) => task.jobType !== CONTAINER_JOB_TYPE);
  const text = (value: unknown): string | undefined =>
    typeof value === 'string' && value !== '' ? value.slice(0, TEXT_LENGTH) : undefined;
  const lowest = (name: string): string | undefined =>
    (media.length > 0 ? media : offered)
      .map((task) => text(task.attributes[name]))
      .filter((value) => value !== undefined)
      .sort(compareVersions)[0];
  const caps = offered
    .map((task) => task.attributes['maxOutputBytes'])
    .filter((value): value is number => typeof value === 'number' && Number.isSafeInteger(value) && value >= 0);
  const jobTypes = [...new Set(offered.map((task) => task.jobType))].sort();
  // Leave out custom job types. Their executors have no ffmpeg, and would empty the lists of encoders and filters.
  const withFfmpeg = media.filter(({ jobType }) => JOB_TYPES.some((known) => known === jobType));
  const ops = jobTypes.flatMap((jobType) => {
    const own = commonNames(
      offered.filter((task) => task.jobType === jobType),
      'ops',
    );
    return [...own, ...runtimes.flatMap(({ tasks }) => tasks[sessionTaskKey(jobType)]?.ops ?? [])];
  });
  const onlyTasks = offered.some(({ attributes }) => attributes['onlyOfferedTasks'] === true) ? [ONLY_TASKS] : [];
  const mode = CONTAINER_MODES.find((known) => known === workspace?.attributes['containerMode']);
  return {
    jobTypes,
    container: workspace === undefined ? 'none' : workspace.attributes['container'] === 'docker' ? 'docker' : 'podman',
    ...(mode === undefined ? {} : { containerMode: mode }),
    runtimeImageDigest: text(workspace?.attributes['runtimeImageDigest']) ?? null,
    // ReelBolt's gateway reads the major version from the first characters, so the tag `n7.1` is announced as `7.1`.
    ffmpegVersion: lowest('ffmpegVersion')?.replace(/^n(?=\d)/, '') ?? NO_CAPABILITIES.ffmpegVersion,
    fontsetVersion: lowest('fontsetVersion') ?? NO_CAPABILITIES.fontsetVersion,
    maxOutputBytes: offered.length === 0 ? 0 : Math.min(Number.MAX_SAFE_INTEGER, ...caps),
    ...listField('hardwareEncoders', commonNames(withFfmpeg, 'hardwareEncoders').slice(0, MAX_HARDWARE_ENCODERS)),
    ...listField('encoders', commonNames(withFfmpeg, 'encoders')),
    ...listField('filters', commonNames(withFfmpeg, 'filters')),
    ...listField('ops', [...onlyTasks, ...ops.sort()]),
  };
}

/**
 * Returns the ops that their executors report as unable to start. The report of an executor on standby is ignored,
 * because it is no longer updated.
 */
export function blockedOpsOf(runtimes: readonly RegisteredRuntime[]): string[] | undefined {
  const reports = runtimes.flatMap(({ tasks, standby }) =>
    Object.values(tasks).flatMap(({ ops, attributes: { blockedOps } = {} }) =>
      ops === undefined || !Array.isArray(blockedOps)
        ? []
        : [ops.filter((op) => standby === undefined && NAME.test(op) && blockedOps.includes(op))],
    ),
  );
  return reports.length === 0 ? undefined : reports.flat().slice(0, MAX_BLOCKED_OPS);
}

/** The names that every one of these tasks lists in an attribute. */
function commonNames(
  tasks: readonly { readonly attributes: Readonly<Record<string, unknown>> }[],
  attribute: string,
): string[] {
  const [first = [], ...others] = tasks.map(
    ({ attributes: { [attribute]: list } }) => new Set<unknown>(Array.isArray(list) ? list : []),
  );
  return [...first].filter(
    (name): name is string => typeof name === 'string' && others.every((more) => more.has(name)),
  );
}

/** A list for `hello`, cut to its limit and left out if empty. */
function listField(field: keyof typeof LIST_BYTES, names: readonly string[]): Partial<Capabilities> {
  const kept: string[] = [];
  let bytes = 0;
  for (const name of new Set(names.filter((each) => NAME.test(each)))) {
    bytes += name.length + '"",'.length;
    if (bytes > LIST_BYTES[field] || kept.length === MAX_LIST_ENTRIES) break;
    kept.push(name);
  }
  return kept.length === 0 ? {} : { [field]: kept };
}

const FOR_LOCAL_CLIENTS = 'for local clients';

/** Adds to a reason of {@link unofferedOf} how a local task is offered, which depends on the kind of gateway. */
export function reasonAt(gatewayKind: 'own' | 'other' | undefined, reason: string): string {
  if (reason !== FOR_LOCAL_CLIENTS || gatewayKind === undefined) return reason;
  return gatewayKind === 'own'
    ? `${reason}, unless its table in the configuration has it in "offer"`
    : `${reason}, because it is not named ${sessionTaskKey('<job type>')}`;
}

/** Lists the registered tasks that the bridge does not offer to the gateway, and why. Omits built-in tasks. */
export function unofferedOf(
  runtimes: readonly RegisteredRuntime[],
  { jobTypes }: Capabilities,
): { readonly task: string; readonly reason: string }[] {
  const found = new Map<string, string>();
  for (const [key, { ops }] of runtimes.flatMap(({ tasks }) => Object.entries(tasks))) {
    const jobType = jobTypeOfTask(key);
    // Skip built-in tasks such as that of `reelhost run`, which are not meant for a gateway.
    if (key.startsWith('reelhost.')) continue;
    if (jobType === undefined) found.set(key, FOR_LOCAL_CLIENTS);
    else if (jobTypes.includes(jobType)) continue;
    else if (hostNameOf(jobType) !== jobType) found.set(key, `must be named ${sessionTaskKey(hostNameOf(jobType))}`);
    else if (ops !== undefined) found.set(key, `adds the ops ${ops.join(', ')} to the sessions of others`);
    else if (jobType === CONTAINER_JOB_TYPE) found.set(key, 'needs a container runtime');
    else found.set(key, `unknown to the protocol; if your gateway knows it, add "${jobType}" to job_types`);
  }
  return [...found].map(([task, reason]) => ({ task, reason }));
}

/**
 * Whether `a` and `b` produce the same `hello`, apart from `exceptOps`. Comparing their JSON is enough, because
 * {@link capabilitiesOf} always writes the fields in one order.
 */
export function sameCapabilities(a: Capabilities, b: Capabilities, exceptOps: readonly string[] = []): boolean {
  const textOf = ({ ops = [], ...rest }: Capabilities): string =>
    JSON.stringify([rest, ops.filter((op) => !exceptOps.includes(op))]);
  return a === b || textOf(a) === textOf(b);
}

/**
 * Returns why this host cannot run the job, or null. A runner repeats the gateway's check (specification: Routing and
 * targets).
 */
export function mismatchOf(
  capabilities: Capabilities,
  { jobType, requires, limits }: Assign,
): { readonly reason: RejectReason; readonly message: string } | null {
  if (!capabilities.jobTypes.includes(jobType)) {
    return jobType === CONTAINER_JOB_TYPE && capabilities.container === 'none'
      ? { reason: 'no_container_runtime', message: 'no container runtime serves workspace sessions here' }
      : { reason: 'capability_mismatch', message: `no executor here serves ${jobType.slice(0, 80)}` };
  }
  if (isKeptForTasks(jobType, requires, capabilities)) {
    return { reason: 'capability_mismatch', message: 'this host has no ffmpeg executor, and runs only offered tasks' };
  }
  const { runtimeImageDigest = capabilities.runtimeImageDigest, fontsetVersion = capabilities.fontsetVersion } =
    requires;
  if (runtimeImageDigest !== capabilities.runtimeImageDigest) {
    return { reason: 'capability_mismatch', message: 'the runtime image here has another digest' };
  }
  if (compareVersions(capabilities.fontsetVersion, fontsetVersion) < 0) {
    return { reason: 'capability_mismatch', message: `the font set here is ${capabilities.fontsetVersion}` };
  }
  if ((limits.maxOutputBytes ?? 0) > capabilities.maxOutputBytes) {
    return { reason: 'capability_mismatch', message: `objects here have at most ${capabilities.maxOutputBytes} bytes` };
  }
  return null;
}

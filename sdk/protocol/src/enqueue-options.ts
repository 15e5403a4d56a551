/**
 * Reads the options of `enqueue` and `schedule`, and checks their types, their ranges and which exclude each other. An
 * unknown option is an error, because the sender relies on it. A null option counts as absent.
 */

import { isBoundedText } from './envelope.js';
import { readUses } from './host-policy.js';
import { isJobId } from './job-ids.js';
import type { JobLabels } from './job-labels.js';
import type { JsonValue } from './json/raw.js';
import {
  DEFAULT_QUEUE,
  MAX_CWD_BYTES,
  MAX_DEPENDENCIES,
  MAX_JOB_NAME_BYTES,
  MAX_PRIORITY,
  MAX_STEP_NAME_BYTES,
  REQUEST_LIMITS,
  type RequestLimits,
} from './limits.js';
import type { EnqueueOptions } from './request-messages.js';

/** The options of a request that specifies none. */
export const DEFAULT_OPTIONS: EnqueueOptions = {
  retries: REQUEST_LIMITS.defaultRetries,
  timeout_ms: REQUEST_LIMITS.defaultTimeoutMs,
  queue: DEFAULT_QUEUE,
};

/** Returns the default options under a broker's own limits. */
export function defaultOptions(limits: RequestLimits): EnqueueOptions {
  const { defaultRetries, defaultTimeoutMs } = limits;
  if (defaultRetries === DEFAULT_OPTIONS.retries && defaultTimeoutMs === DEFAULT_OPTIONS.timeout_ms)
    return DEFAULT_OPTIONS;
  return { retries: defaultRetries, timeout_ms: defaultTimeoutMs, queue: DEFAULT_QUEUE };
}

/** The options with all defaults, or a sentence about what is wrong. */
export type OptionsResult = EnqueueOptions | string;

function isWhole(value: JsonValue, min: number, max: number): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= min && value <= max;
}

type Draft = { -readonly [K in keyof EnqueueOptions]: EnqueueOptions[K] };
type Setter = (draft: Draft, value: JsonValue, limits: RequestLimits) => string | undefined;

const LATEST_MS = 8_640_000_000_000_000;

/** Converts seconds to whole milliseconds. Returns undefined for a non-number, or outside `minMs..maxMs`. */
export function secondsToMs(value: JsonValue, minMs: number, maxMs: number): number | undefined {
  if (typeof value !== 'number') return undefined;
  const ms = Math.round(value * 1000);
  return ms >= minMs && ms <= maxMs && value >= 0 ? ms : undefined;
}

const SETTERS: Readonly<Record<string, Setter>> = {
  id(draft, value) {
    if (!isJobId(value)) return 'id must be 32 lower-case hex digits, not all zero';
    draft.id = value;
    return undefined;
  },
  submission_id(draft, value, { maxIdBytes }) {
    if (!isBoundedText(value, maxIdBytes)) return `submission_id must have 1 to ${maxIdBytes} bytes without NUL`;
    draft.submission_id = value;
    return undefined;
  },
  delay(draft, value) {
    const ms = secondsToMs(value, 0, LATEST_MS);
    if (ms === undefined) return 'delay must be a number of seconds from 0 on';
    draft.delay_ms = ms;
    return undefined;
  },
  delay_ms(draft, value) {
    if (!isWhole(value, 0, LATEST_MS)) return 'delay_ms must be a whole number from 0 on';
    draft.delay_ms = value;
    return undefined;
  },
  run_at(draft, value) {
    if (!isWhole(value, 0, LATEST_MS)) return 'run_at must be UTC milliseconds';
    draft.run_at = value;
    return undefined;
  },
  availability_key(draft, value, { maxIdBytes }) {
    if (!isBoundedText(value, maxIdBytes)) return `availability_key must have 1 to ${maxIdBytes} bytes without NUL`;
    draft.availability_key = value;
    return undefined;
  },
  retries(draft, given, { maxRetries, defaultRetries }) {
    const value = given === 'infinity' ? maxRetries : given;
    if (!isWhole(value, 0, maxRetries)) return `retries must be a whole number in 0..${maxRetries}`;
    draft.retries = value;
    if (value === defaultRetries) draft.explicit_retries = true;
    return undefined;
  },
  timeout(draft, value, { maxTimeoutMs }) {
    const ms = secondsToMs(value, 1, maxTimeoutMs);
    if (ms === undefined) return `timeout must be a number of seconds above 0, at most ${maxTimeoutMs / 1000}`;
    draft.timeout_ms = ms;
    return undefined;
  },
  timeout_ms(draft, value, { maxTimeoutMs }) {
    if (!isWhole(value, 1, maxTimeoutMs)) return `timeout_ms must be a whole number in 1..${maxTimeoutMs}`;
    draft.timeout_ms = value;
    return undefined;
  },
  backoff(_draft, value) {
    return value === 'exponential' ? undefined : 'backoff can only be "exponential"';
  },
  durability(_draft, value) {
    // Newer Tay clients can request less durability. This broker journals every job regardless.
    return value === 'persistent' || value === 'volatile' ? undefined : 'durability must be "persistent" or "volatile"';
  },
  queue(draft, value, { maxNameBytes }) {
    if (!isBoundedText(value, maxNameBytes)) return `queue must have 1 to ${maxNameBytes} bytes without NUL`;
    draft.queue = value;
    return undefined;
  },
};

/**
 * The setters of a `reelhost.1` connection. An extension option that has its default value is omitted, so that a job
 * has the same definition whether or not its request spells out the default.
 */
const EXTENSION_SETTERS: Readonly<Record<string, Setter> & Record<keyof JobLabels, Setter>> = {
  ...SETTERS,
  priority(draft, value) {
    if (!isWhole(value, -MAX_PRIORITY, MAX_PRIORITY))
      return `priority must be a whole number in -${MAX_PRIORITY}..${MAX_PRIORITY}`;
    if (value !== 0) draft.priority = value;
    return undefined;
  },
  after(draft, value) {
    if (!Array.isArray(value) || value.length > MAX_DEPENDENCIES || !value.every(isJobId)) {
      return `after must be an array of at most ${MAX_DEPENDENCIES} job ids, each of 32 lower-case hex digits`;
    }
    if (value.length > 0) draft.after = [...new Set(value)];
    return undefined;
  },
  run_if(draft, value) {
    if (value === 'failure' || value === 'always') draft.run_if = value;
    else if (value !== 'success') return 'run_if must be "success", "failure" or "always"';
    return undefined;
  },
  uses(draft, value) {
    const uses = readUses(value);
    if (typeof uses === 'string') return uses;
    if (Object.keys(uses).length > 0) draft.uses = uses;
    return undefined;
  },
  cwd(draft, value) {
    if (!isBoundedText(value, MAX_CWD_BYTES) || !value.startsWith('/'))
      return `cwd must be an absolute path of at most ${MAX_CWD_BYTES} bytes`;
    draft.cwd = value;
    return undefined;
  },
  umask(draft, value) {
    if (!isWhole(value, 0, 0o777)) return 'umask must be a whole number in 0..511';
    draft.umask = value;
    return undefined;
  },
  exclusive(draft, value) {
    if (typeof value !== 'boolean') return 'exclusive must be a boolean';
    if (value) draft.exclusive = true;
    return undefined;
  },
  name(draft, value) {
    if (!isName(value, MAX_JOB_NAME_BYTES))
      return `name must have 1 to ${MAX_JOB_NAME_BYTES} bytes without control characters`;
    draft.name = value;
    return undefined;
  },
  named(draft, value) {
    if (typeof value !== 'boolean') return 'named must be a boolean';
    if (value) draft.named = true;
    return undefined;
  },
  parent(draft, value) {
    if (!isJobId(value)) return 'parent must be a job id of 32 lower-case hex digits';
    draft.parent = value;
    return undefined;
  },
  step(draft, value) {
    if (!isName(value, MAX_STEP_NAME_BYTES))
      return `step must have 1 to ${MAX_STEP_NAME_BYTES} bytes without control characters`;
    draft.step = value;
    return undefined;
  },
  fingerprint(draft, value, { maxIdBytes }) {
    if (!isBoundedText(value, maxIdBytes)) return `fingerprint must have 1 to ${maxIdBytes} bytes without NUL`;
    draft.fingerprint = value;
    return undefined;
  },
};

const EXCLUSIVE: readonly (readonly [string, string])[] = [
  ['id', 'submission_id'],
  ['delay', 'delay_ms'],
  ['delay', 'run_at'],
  ['delay_ms', 'run_at'],
  ['timeout', 'timeout_ms'],
];

/** Whether a text can be the name of a job or a step. */
export function isName(value: JsonValue, maxBytes: number): value is string {
  return isBoundedText(value, maxBytes) && !/\p{Cc}/u.test(value);
}

function stepFault({ parent, step, fingerprint, queue, priority, after }: Draft): string | undefined {
  if ((parent ?? step ?? fingerprint) === undefined) return undefined;
  if (parent === undefined || step === undefined) return 'a step needs both parent and step';
  if (queue !== DEFAULT_QUEUE || priority !== undefined) return 'a step takes its queue and priority from its parent';
  return after === undefined ? undefined : 'a step cannot have after; let its parent wait for those jobs';
}

/** Reads the `options` object. Undefined and null mean no options. */
export function readOptions(
  value: JsonValue | undefined,
  limits: RequestLimits = REQUEST_LIMITS,
  extension = true,
): OptionsResult {
  const defaults = defaultOptions(limits);
  if (value === undefined || value === null) return defaults;
  if (typeof value !== 'object' || Array.isArray(value)) return 'options must be an object';
  const draft: Draft = { ...defaults };
  const given = Object.entries(value).filter(([, option]) => option !== null);
  for (const [name, option] of given) {
    if (!Object.hasOwn(EXTENSION_SETTERS, name)) return `unknown option ${JSON.stringify(name.slice(0, 64))}`;
    if (!extension && !Object.hasOwn(SETTERS, name)) return `the option ${name} needs the extension reelhost.1`;
    const problem = EXTENSION_SETTERS[name]?.(draft, option, limits);
    if (problem !== undefined) return problem;
  }
  if (draft.run_if !== undefined && draft.after === undefined)
    return 'run_if needs after: the jobs whose outcome decides';
  if (given.length > 1) {
    const names = new Set(given.map(([name]) => name));
    for (const [a, b] of EXCLUSIVE) {
      if (names.has(a) && names.has(b)) return `give ${a} or ${b}, not both`;
    }
  }
  return stepFault(draft) ?? draft;
}

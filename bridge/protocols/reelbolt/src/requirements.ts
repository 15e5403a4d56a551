/**
 * What a job can require of a runner. The specification has the two pins; the rest are optional fields, which it allows.
 * Each requirement is compared with the capability of the same name.
 */
import { hostNameOf } from './job-type-names.js';
import { compareVersions } from './versions.js';

/** A runner must meet all of them, and have every entry of a list. */
export interface Requirements {
  readonly runtimeImageDigest?: string | null;
  /** The oldest acceptable version. */
  readonly fontsetVersion?: string | null;
  /** The container engine, such as `docker`. */
  readonly container?: string;
  readonly os?: string;
  readonly arch?: string;
  /** A prefix (`9`, `5.1`), a range (`>=5.1 <7`), or the exact name of a build. */
  readonly ffmpegVersion?: string;
  readonly encoders?: readonly string[];
  readonly hardwareEncoders?: readonly string[];
  readonly filters?: readonly string[];
  readonly ops?: readonly string[];
  readonly labels?: readonly string[];
}

type Name = keyof Requirements;
type Fields = { readonly [Key in Name]?: unknown };

const KINDS: Readonly<Record<Name, 'equal' | 'minimum' | 'range' | 'list'>> = {
  runtimeImageDigest: 'equal',
  fontsetVersion: 'minimum',
  container: 'equal',
  os: 'equal',
  arch: 'equal',
  ffmpegVersion: 'range',
  encoders: 'list',
  hardwareEncoders: 'list',
  filters: 'list',
  ops: 'list',
  labels: 'list',
};

export const REQUIREMENT_NAMES = Object.keys(KINDS) as readonly Name[];

const MAX_ENTRIES = 64;
const MAX_LENGTH = 256;
const COMPARISON = /^(>=|<=|>|<|=)?(\d{1,9}(?:\.\d{1,9}){0,3})$/;
/** `5.1.6-0+deb12u1` and `n7.1` are releases. `N-47683-g0e8eb07` and `2024-03-04-git` are not. */
const RELEASE = /^n?(\d{1,9}(?:\.\d{1,9}){1,3})/;

/** The names in `requires` that routing ignores. */
export function uncheckedRequirements(requires: object): string[] {
  return Object.keys(requires).filter((name) => !Object.hasOwn(KINDS, name));
}

/** What is wrong with the form of a known requirement, or undefined. Null requires nothing. */
export function malformedRequirement(requires: Fields): string | undefined {
  for (const name of REQUIREMENT_NAMES) {
    const value = requires[name];
    if (value == null) continue;
    if (KINDS[name] === 'list') {
      if (Array.isArray(value) && value.length <= MAX_ENTRIES && value.every(isName)) continue;
      return `requires.${name} must be a list of at most ${MAX_ENTRIES} names`;
    }
    if (!isName(value)) return `requires.${name} must be a string of 1 to ${MAX_LENGTH} characters`;
    const looksLikeRange = KINDS[name] === 'range' && /^[~^]|[<>=*|\s]|\.x$/.test(value);
    if (looksLikeRange && !termsOf(value).every((term) => COMPARISON.test(term))) {
      return `requires.${name} must be a version such as "5.1" or a range such as ">=5.1 <7"`;
    }
  }
  return undefined;
}

/** Every requirement that the capabilities do not meet, each as in `encoders: libx265`. */
export function unmetRequirements(requires: Fields, capabilities: Fields): string[] {
  const unmet: string[] = [];
  for (const name of REQUIREMENT_NAMES) {
    const wanted = requires[name];
    if (wanted == null) continue;
    for (const one of Array.isArray(wanted) ? wanted : [wanted]) {
      if (!meets(name, String(one), capabilities[name])) unmet.push(`${name}: ${one}`);
    }
  }
  return unmet;
}

/** In a runner's `ops`: it announces `video.compile` only for the sake of its offered tasks. */
export const ONLY_TASKS = 'only:tasks';

/** Whether the job is video work, and the runner takes only jobs that require an op `task.NAME`. */
export function isKeptForTasks(jobType: string, { ops }: Fields, capabilities: Fields): boolean {
  if (hostNameOf(jobType) !== 'video.compile' || !meets('ops', ONLY_TASKS, capabilities.ops)) return false;
  return !(Array.isArray(ops) && ops.some((op) => typeof op === 'string' && op.startsWith('task.')));
}

function meets(name: Name, wanted: string, offered: unknown): boolean {
  switch (KINDS[name]) {
    case 'equal':
      return offered === wanted;
    case 'minimum':
      return typeof offered === 'string' && compareVersions(offered, wanted) >= 0;
    case 'range':
      // Hosts announce the build `n7.1` as `7.1`.
      return typeof offered === 'string' && (untagged(offered) === untagged(wanted) || isInRange(offered, wanted));
    case 'list':
      return Array.isArray(offered) && offered.includes(wanted);
  }
}

function untagged(version: string): string {
  return version.replace(/^n(?=\d)/, '');
}

function isInRange(version: string, range: string): boolean {
  const release = RELEASE.exec(version)?.[1]?.split('.');
  return termsOf(range).every((term) => {
    const [, operator = '=', bound] = COMPARISON.exec(term) ?? [];
    if (release === undefined || bound === undefined) return false;
    // Only as many numbers as the bound has, so 5.1.6 is "5.1" and "<=5".
    const order = compareVersions(release.slice(0, bound.split('.').length).join('.'), bound);
    return operator.includes(order === 0 ? '=' : order < 0 ? '<' : '>');
  });
}

function termsOf(range: string): string[] {
  return range.replace(/([<>=]) /g, '$1').split(' ');
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && value !== '' && value.length <= MAX_LENGTH && !/[\p{Cc}\p{Cs}]/u.test(value);
}

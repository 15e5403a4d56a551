/** The lists of names that are now part of the schemas. */
import {
  type CLOSE_CODES,
  CONTAINER_JOB_TYPE,
  type Direction,
  JOB_TYPES,
  type JobType,
  type MessageType,
  PAYLOADS,
  SCOPES,
} from '@reelhost/reelbolt-protocol';
import { helloOut, welcomeOut } from './payloads.js';

export type Scope = (typeof SCOPES)[MessageType];
export type CloseName = keyof typeof CLOSE_CODES;
export type RemotionOp = (typeof REMOTION_OPS)[number];
export type MediaOp = (typeof MEDIA_OPS)[number];
export type Op = RemotionOp | MediaOp;

const DIRECTIONS = Object.keys(PAYLOADS) as Direction[];

export const MESSAGE_SCOPES: Readonly<Record<MessageType, Scope>> = SCOPES;
export const MESSAGE_TYPES = Object.keys(SCOPES) as readonly MessageType[];
export const MESSAGE_DIRECTIONS = Object.fromEntries(
  MESSAGE_TYPES.map((type) => [type, DIRECTIONS.filter((direction) => type in PAYLOADS[direction])]),
) as Readonly<Record<MessageType, Direction[]>>;

export const CONTAINERLESS_JOB_TYPES = JOB_TYPES.filter((type) => type !== CONTAINER_JOB_TYPE);
export const REMOTION_OPS = [
  'writeFile',
  'readFile',
  'listFiles',
  'deletePath',
  'exec',
  'status',
  'stage',
  'publish',
  'render',
  'hydrate',
  'close',
] as const;
export const MEDIA_OPS = ['stage', 'ffmpeg', 'ffprobe', 'read', 'publish', 'stat', 'close'] as const;
export const OPS_OF_JOB_TYPE: Readonly<Record<JobType, readonly Op[]>> = {
  'remotion.workspace-session': REMOTION_OPS,
  'video.compile': MEDIA_OPS,
  'video.analyze.extract': MEDIA_OPS,
};

const { os, arch, container } = helloOut.shape.capabilities.shape;
export const OPERATING_SYSTEMS = os.options;
export const ARCHITECTURES = arch.options;
export const CONTAINERS = container.options;
export const RUNNER_KINDS = welcomeOut.shape.kind.options;

export function isMessageType(text: string): text is MessageType {
  return Object.hasOwn(SCOPES, text);
}

export function isKnownJobType(text: string): text is JobType {
  return Object.hasOwn(OPS_OF_JOB_TYPE, text);
}

/** The rules for a runner without containers that these capabilities break, as sentences. */
export function capabilityViolations(claimed: {
  readonly container: string;
  readonly runtimeImageDigest: string | null;
  readonly jobTypes: readonly string[];
}): string[] {
  if (claimed.container !== 'none') return [];
  const found = claimed.jobTypes
    .filter((type) => !isKnownJobType(type) || type === CONTAINER_JOB_TYPE)
    .map((type) => `container "none" must not advertise ${type}`);
  if (claimed.runtimeImageDigest !== null) found.push('container "none" has no runtimeImageDigest: it must be null');
  return found;
}

/**
 * Every name of the wire language: message types, job types, op names, reasons, classes, error codes, close codes.
 *
 * The open sets of the specification (Versioning and compatibility) are listed for what we *send*, and to tell known
 * values from unknown ones. We *accept* any string there: nothing in this file may refuse an inbound message.
 */

export const SUBPROTOCOL = 'reelbolt.runner.v1';

/** The envelope's major version, field `v`. */
export const ENVELOPE_VERSION = 1;

/** Value of `hello.protocolVersion`: major.minor. */
export const PROTOCOL_VERSION = '1.0';

/** The path a runner dials at the gateway's host. */
export const CONNECT_PATH = '/v1/connect';

/** The sender: `runnerToGateway` is "R to G" of the catalogue, `gatewayToRunner` is "G to R". */
export type Direction = 'runnerToGateway' | 'gatewayToRunner';

/**
 * The message types in the order of the catalogue, each with its scope. `connection`: no ids; `job`: jobId; `session`:
 * jobId and sessionId. `op.response` is a session message that is fenced like a job message.
 */
export const SCOPES = {
  hello: 'connection',
  welcome: 'connection',
  heartbeat: 'connection',
  ready: 'connection',
  assign: 'job',
  accept: 'job',
  reject: 'job',
  progress: 'job',
  'op.request': 'session',
  'op.response': 'session',
  complete: 'job',
  fail: 'job',
  cancel: 'job',
  drain: 'connection',
  bye: 'connection',
  'llm.request': 'connection',
  'llm.response.start': 'connection',
  'llm.response.chunk': 'connection',
  'llm.response.end': 'connection',
  'llm.error': 'connection',
  'llm.cancel': 'connection',
  /** Not in the catalogue. Other peers ignore it, like any unknown type. */
  pause: 'connection',
} as const;
export type MessageType = keyof typeof SCOPES;

/** The job types of v1 (Job types). An open set. */
export const JOB_TYPES = ['remotion.workspace-session', 'video.compile', 'video.analyze.extract'] as const;
export type JobType = (typeof JOB_TYPES)[number];

/** The job type that a runner with `container: "none"` must not advertise (Capabilities, rules). */
export const CONTAINER_JOB_TYPE = 'remotion.workspace-session';

/** `reason` of a reject. An open set for a receiver; a runner sends only these. */
export const REJECT_REASONS = [
  'busy',
  'capability_mismatch',
  'shutting_down',
  'paused_by_user',
  'no_container_runtime',
] as const;
export type RejectReason = (typeof REJECT_REASONS)[number];

export const CANCEL_REASONS = ['user', 'execution_ended', 'lease_lost', 'revoked', 'shutdown'] as const;

/** `class` of a fail. An honest runner never claims `platform` (Error and failure classes). */
export const FAIL_CLASSES = ['platform', 'runner', 'input'] as const;

export const COMPLETE_OUTCOMES = ['succeeded', 'cancelled'] as const;

/** `capabilities.containerMode`: what we send. An open set for a receiver. */
export const CONTAINER_MODES = ['rootful', 'rootless', 'vm'] as const;

/** The WebSocket close codes of the protocol (Transport and envelope). */
export const CLOSE_CODES = {
  normal: 1000,
  goingAway: 1001,
  tooLarge: 1009,
  badHello: 4400,
  unauthenticated: 4401,
  forbidden: 4403,
  heartbeatTimeout: 4408,
  superseded: 4409,
  rateLimited: 4429,
} as const;
export type CloseCode = (typeof CLOSE_CODES)[keyof typeof CLOSE_CODES];

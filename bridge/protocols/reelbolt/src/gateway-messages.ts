/**
 * The payload of each message from a gateway (Message catalogue, payload shapes).
 *
 * `write` is for a gateway, which writes every field of the document. A runner reads leniently, because refusing a
 * message costs a job. Null counts as missing, a missing list is empty, and missing numbers have the document's values.
 * Fields without which a message cannot be obeyed are required.
 */
import { z } from 'zod';
import {
  absent,
  count,
  idText,
  jobTokenText,
  jsonObject,
  name,
  opIdText,
  orElse,
  positive,
  printable,
  protocolVersionText,
  shownName,
  shownProse,
  timestamp,
  unlessZero,
} from './fields.js';
import { CANCEL_GRACE_SEC, DEAD_AFTER_SEC, HEARTBEAT_SEC, MAX_PAYLOAD_BYTES, MAX_SESSION_SEC } from './limits.js';
import { llmFromGateway } from './llm-messages.js';
import { CANCEL_REASONS } from './names.js';
import { fromRunner, heldJobs, heldJobsOut } from './runner-messages.js';

/** `welcome.software` of reelhost's gateway. */
export const GATEWAY_SOFTWARE = 'reelhost-gateway';

const MAX_DISPLAY_LENGTH = 200;

const leaseAnswer = z.object({ jobId: idText, ok: z.boolean() });
const assignLimits = z.object({ maxOutputBytes: unlessZero, idleTimeoutSec: unlessZero });
/** Keeps pins that this version does not know. */
const assignRequires = z
  .object({ runtimeImageDigest: absent(name), fontsetVersion: absent(name) })
  .catchall(z.unknown());
/** Names are only shown, so a long one is cut and a wrong one left out. Neither may cost the job. */
const displayName = z
  .string()
  .transform((text) => printable(text.slice(0, MAX_DISPLAY_LENGTH)))
  .optional()
  .catch(undefined);
const displayOf = <T extends z.ZodType>(field: T) => ({
  workspaceName: field,
  projectName: field,
  workflowName: field,
  projectId: field,
  workflowId: field,
  executionId: field,
  /** Not in the document: the name that an engine client gave the job at reelhost's gateway. */
  jobName: field,
});

export const fromGateway = {
  /**
   * `orgId` is null for the pool. `gatewayInstance` and `serverTime` are empty when the gateway left them out.
   * `software` is not in the document: the name of the gateway's program.
   */
  welcome: {
    read: z.object({
      runnerId: shownName,
      kind: shownName,
      orgId: orElse(shownProse.nullable(), null),
      protocolVersion: protocolVersionText,
      heartbeatSec: orElse(positive, HEARTBEAT_SEC),
      deadAfterSec: orElse(positive, DEAD_AFTER_SEC),
      maxInlineBytes: orElse(positive, MAX_PAYLOAD_BYTES),
      gatewayInstance: orElse(shownProse, ''),
      serverTime: orElse(shownProse, ''),
      resumed: orElse(heldJobs, []),
      minAgentVersion: absent(shownName),
      software: shownName.optional().catch(undefined).optional(),
    }),
    write: z.strictObject({
      runnerId: name,
      kind: z.enum(['Desktop', 'CloudPool']),
      orgId: name.nullable(),
      protocolVersion: protocolVersionText,
      heartbeatSec: positive,
      deadAfterSec: positive,
      maxInlineBytes: positive,
      gatewayInstance: name,
      serverTime: timestamp,
      resumed: heldJobsOut,
      minAgentVersion: name.optional(),
      software: name.optional(),
    }),
  },
  /** `ok: false`: the lease is lost. The runner stops that job and sends nothing more with that epoch. */
  heartbeat: {
    read: z.object({
      serverTime: orElse(shownProse, ''),
      leases: orElse(z.array(leaseAnswer).max(4_096), []),
      unsettled: absent(z.array(idText).max(4_096)),
    }),
    /** `unsettled` is not in the document: ended jobs whose last message could not be written down yet. */
    write: z.strictObject({
      serverTime: timestamp,
      leases: z.array(leaseAnswer.strict()).max(4_096),
      unsettled: z.array(idText).max(4_096).optional(),
    }),
  },
  /** Without a `timeoutSec` the longest session time holds. Limits that are left out, null or 0 are undefined. */
  assign: {
    read: z.object({
      jobType: name,
      leaseEpoch: count,
      jobToken: jobTokenText,
      attempt: orElse(count, 0),
      timeoutSec: unlessZero.transform((value) => value ?? MAX_SESSION_SEC),
      limits: orElse(assignLimits, { maxOutputBytes: undefined, idleTimeoutSec: undefined }),
      requires: orElse(assignRequires, { runtimeImageDigest: undefined, fontsetVersion: undefined }),
      spec: orElse(jsonObject, {}),
      orgId: absent(name),
      display: z.object(displayOf(displayName)).optional().catch(undefined).optional(),
    }),
    write: z.strictObject({
      jobType: name,
      leaseEpoch: count,
      jobToken: jobTokenText,
      attempt: count,
      timeoutSec: positive,
      limits: z.strictObject({ maxOutputBytes: count, idleTimeoutSec: positive }),
      requires: z.object({ runtimeImageDigest: name.nullish(), fontsetVersion: name.nullish() }).catchall(z.unknown()),
      spec: jsonObject,
      orgId: name,
      display: z.strictObject(displayOf(z.string().optional())).optional(),
    }),
  },
  /** `timeoutSec` is undefined when the gateway sent none. The job's own limit holds then. */
  'op.request': {
    read: z.object({
      opId: opIdText,
      op: name,
      args: orElse(jsonObject, {}),
      timeoutSec: unlessZero,
    }),
    write: z.strictObject({ opId: opIdText, op: name, args: jsonObject, timeoutSec: positive }),
  },
  /** An unknown reason also stops the job. */
  cancel: {
    read: z.object({ reason: orElse(shownName, 'unspecified'), graceSec: orElse(count, CANCEL_GRACE_SEC) }),
    write: z.strictObject({ reason: z.enum(CANCEL_REASONS), graceSec: count }),
  },
  drain: {
    read: z.object({ reason: orElse(shownProse, ''), deadlineSec: absent(count) }),
    write: fromRunner.drain.write,
  },
  bye: { read: z.object({ reason: orElse(shownProse, '') }), write: fromRunner.bye.write },
  /** Our extension: the operator paused or resumed this runner. It is for display; the gateway enforces the pause. */
  pause: { read: z.object({ paused: z.boolean() }), write: z.strictObject({ paused: z.boolean() }) },
  ...llmFromGateway,
} as const;
export type Welcome = z.infer<typeof fromGateway.welcome.read>;
export type GatewayHeartbeat = z.infer<typeof fromGateway.heartbeat.read>;
export type Assign = z.infer<typeof fromGateway.assign.read>;
export type Cancel = z.infer<typeof fromGateway.cancel.read>;

/**
 * The payload of each message from a runner (Message catalogue, payload shapes).
 *
 * `write` is for the runner: known values only, and no field that the document does not name. `read` is for a gateway:
 * the same required fields, unknown fields ignored, any string in open sets.
 */
import { z } from 'zod';
import {
  absent,
  count,
  echoedOpId,
  idText,
  jobTokenText,
  jsonObject,
  name,
  nonceText,
  opIdText,
  prose,
  protocolVersionText,
  signatureText,
  timestamp,
} from './fields.js';
import { llmFromRunner, localLlmOut } from './llm-messages.js';
import { COMPLETE_OUTCOMES, CONTAINER_JOB_TYPE, CONTAINER_MODES, FAIL_CLASSES, REJECT_REASONS } from './names.js';

const heldJob = z.object({ jobId: idText, leaseEpoch: count });
/** The jobs in hello, heartbeats and welcome. */
export const heldJobs = z.array(heldJob).max(4_096);
export const heldJobsOut = z.array(heldJob.strict()).max(4_096);

/** An extension for our own gateway: the offered tasks that could not start now. */
const blockedOps = z.array(name).max(64).optional();

const capabilityFields = {
  protocolVersion: protocolVersionText,
  agentVersion: name,
  slots: count,
  runtimeImageDigest: name.nullable(),
  ffmpegVersion: z.string().max(256),
  fontsetVersion: z.string().max(256),
  maxOutputBytes: count,
};

/** Lists that jobs can require entries of. They are not in the specification, which lets optional fields be added. */
const namesOut = z.array(name).max(2_048).readonly().optional();
/** Another runner may use the same field for something else. It is then ignored, like any unknown field. */
const names = namesOut.catch(undefined).optional();

/** `hello.capabilities` for a gateway (Capabilities). Self-reported, so untrusted. */
const capabilities = z.object({
  ...capabilityFields,
  os: name,
  arch: name,
  container: name,
  containerMode: absent(name),
  jobTypes: z.array(name).max(256),
  encoders: names,
  hardwareEncoders: names,
  filters: names,
  ops: names,
  labels: names,
});
export type Capabilities = z.infer<typeof capabilities>;

const capabilitiesOut = z.strictObject({
  ...capabilityFields,
  os: z.enum(['linux', 'darwin', 'windows']),
  arch: z.enum(['amd64', 'arm64']),
  container: z.enum(['none', 'docker', 'podman']),
  containerMode: z.enum(CONTAINER_MODES).optional(),
  /** Job types are an open set. The runner decides which ones its gateway knows. */
  jobTypes: z.array(name).max(256),
  /** Not in the document, which lets optional fields be added: encoders on a graphics processor that work here. */
  hardwareEncoders: z.array(name).max(64).readonly().optional(),
  encoders: namesOut,
  filters: namesOut,
  ops: namesOut,
  labels: namesOut,
  localLlm: localLlmOut.optional(),
});

const deviceFields = {
  kind: z.literal('device'),
  deviceId: idText,
  ts: timestamp,
  nonce: nonceText,
  sig: signatureText,
};
const poolFields = { kind: z.literal('pool'), credential: z.string().min(1).max(4_096), workerName: name };

/** A desktop device with its signature, or a pool worker with the pool credential. Both are secrets, never logged. */
const auth = z.discriminatedUnion('kind', [z.object(deviceFields), z.object(poolFields)]);
export type Auth = z.infer<typeof auth>;

/** The fence in every job-scoped message of a runner. */
const fence = { leaseEpoch: count, jobToken: jobTokenText };
export type Fence = { readonly leaseEpoch: number; readonly jobToken: string };

const percent = z.number().min(0).max(100);
const opError = z.object({
  code: name,
  message: prose,
  retryable: z.boolean(),
  /** Our extension: the host could not start the op's program. */
  notStarted: z.boolean().optional(),
});
/** The error of an op. `code` is an open set. */
export type OpError = z.infer<typeof opError>;
const okFields = { ...fence, opId: echoedOpId, ok: z.literal(true), result: jsonObject };
const notOkFields = { ...fence, opId: echoedOpId, ok: z.literal(false) };
const failFields = { ...fence, ...opError.shape };

/** Ten years. A gateway turns these durations into dates. */
const drainSec = count.max(315_360_000);
/** For extensions that are only displayed: a wrong value must not cost the message. */
const ignoredIfInvalid = <T extends z.ZodType>(field: T) => field.optional().catch(undefined).optional();

export const fromRunner = {
  hello: {
    read: z.object({
      protocolVersion: protocolVersionText,
      auth,
      capabilities,
      running: absent(heldJobs),
      superseded: count.catch(0).optional(),
    }),
    write: z.strictObject({
      protocolVersion: protocolVersionText,
      auth: z.discriminatedUnion('kind', [z.strictObject(deviceFields), z.strictObject(poolFields)]),
      capabilities: capabilitiesOut.refine(
        ({ container, jobTypes, runtimeImageDigest }) =>
          container !== 'none' || (!jobTypes.includes(CONTAINER_JOB_TYPE) && runtimeImageDigest === null),
        { error: `container "none" allows no ${CONTAINER_JOB_TYPE} and no runtimeImageDigest` },
      ),
      running: heldJobsOut.optional(),
      /** Not in the specification: recent closes with 4409. They mean that another host uses the same identity. */
      superseded: count.optional(),
    }),
  },
  heartbeat: {
    read: z.object({ freeSlots: count, running: heldJobs, ended: absent(heldJobs) }),
    /**
     * `ended` is not in the document, which lets optional fields be added: jobs whose last message was sent here and is
     * not confirmed yet. A runner that lists them heeds `unsettled` in the answer.
     */
    write: z.strictObject({ freeSlots: count, running: heldJobsOut, ended: heldJobsOut.optional() }),
  },
  ready: {
    read: z.object({ freeSlots: count, blockedOps: blockedOps.catch(undefined) }),
    write: z.strictObject({ freeSlots: count, blockedOps }),
  },
  accept: { read: z.object(fence), write: z.strictObject(fence) },
  reject: {
    read: z.object({ ...fence, reason: name, message: absent(prose) }),
    write: z.strictObject({ ...fence, reason: z.enum(REJECT_REASONS), message: prose.optional() }),
  },
  progress: {
    read: z.object({
      ...fence,
      opId: absent(opIdText),
      stage: name,
      percent: absent(percent),
      detail: absent(prose),
    }),
    write: z.strictObject({
      ...fence,
      opId: opIdText.optional(),
      stage: name,
      percent: percent.optional(),
      detail: prose.optional(),
    }),
  },
  'op.response': {
    read: z.discriminatedUnion('ok', [
      z.object({ ...okFields, error: absent(z.never()) }),
      z.object({ ...notOkFields, error: opError, result: absent(z.never()) }),
    ]),
    write: z.discriminatedUnion('ok', [
      z.strictObject(okFields),
      z.strictObject({ ...notOkFields, error: opError.strict() }),
    ]),
  },
  complete: {
    read: z.object({ ...fence, outcome: name, result: absent(jsonObject), metrics: absent(jsonObject) }),
    write: z.strictObject({
      ...fence,
      outcome: z.enum(COMPLETE_OUTCOMES),
      result: jsonObject.optional(),
      metrics: jsonObject.optional(),
    }),
  },
  fail: {
    read: z.object({ ...failFields, class: name }),
    write: z.strictObject({ ...failFields, class: z.enum(FAIL_CLASSES) }),
  },
  drain: {
    read: z.object({
      reason: name,
      deadlineSec: absent(count),
      cause: ignoredIfInvalid(name),
      ageSec: ignoredIfInvalid(drainSec),
      remainingSec: ignoredIfInvalid(drainSec),
      note: ignoredIfInvalid(prose),
    }),
    /** All but `reason` and `deadlineSec` are our extensions: the exact cause, its age and end, and the owner's note. */
    write: z.strictObject({
      reason: name,
      deadlineSec: count.optional(),
      cause: name.optional(),
      ageSec: count.optional(),
      remainingSec: count.optional(),
      note: prose.optional(),
    }),
  },
  bye: { read: z.object({ reason: name }), write: z.strictObject({ reason: name }) },
  ...llmFromRunner,
} as const;
export type Hello = z.infer<typeof fromRunner.hello.read>;

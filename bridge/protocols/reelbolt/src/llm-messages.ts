/** The messages that relay a request to the owner's model server. None has a job, an address or a header. */
import { z } from 'zod';
import { absent, count, name, orElse, prose } from './fields.js';
import { utf8Bytes } from './raw-json.js';

const MIB = 1_048_576;

export const LLM_LIMITS = {
  requestIdBytes: 128,
  bodyBytes: 3 * MIB,
  chunkBytes: 262_144,
  /** A gateway drops a longer content type. */
  contentTypeBytes: 200,
  /** For a `timeoutSec` of 0. */
  defaultTimeoutSec: 300,
  timeoutSec: 900,
  serverKindBytes: 64,
  models: 100,
  modelNameBytes: 200,
  concurrent: 64,
} as const;

/** All that a runner serves, with the size limit of each response. */
export const LLM_ROUTES = [
  { method: 'POST', path: '/v1/chat/completions', responseBytes: 32 * MIB },
  { method: 'POST', path: '/v1/embeddings', responseBytes: 64 * MIB },
  { method: 'GET', path: '/v1/models', responseBytes: 32 * MIB },
] as const;
export type LlmRoute = (typeof LLM_ROUTES)[number];

const ERROR_CODES = [
  'disabled',
  'unsupported_path',
  'busy',
  'server_unreachable',
  'timeout',
  'too_large',
  'cancelled',
  'bad_request',
] as const;
export type LlmErrorCode = (typeof ERROR_CODES)[number];

/** Half a surrogate pair has no UTF-8 form. */
const textOf = (maxBytes: number) =>
  z.string().refine((text) => utf8Bytes(text, maxBytes) <= maxBytes && !/\p{Cs}/u.test(text), {
    error: `must be UTF-8 of at most ${maxBytes} bytes`,
  });

export const requestIdText = textOf(LLM_LIMITS.requestIdBytes).min(1);
const timeoutSec = count.max(LLM_LIMITS.timeoutSec);

/** `hello.capabilities.localLlm`. A gateway closes with 4400 if it breaks a limit. */
export const localLlmOut = z.strictObject({
  enabled: z.boolean(),
  serverKind: textOf(LLM_LIMITS.serverKindBytes).optional(),
  models: z.array(textOf(LLM_LIMITS.modelNameBytes)).max(LLM_LIMITS.models).readonly(),
  maxConcurrent: count.max(LLM_LIMITS.concurrent),
});

const id = { requestId: requestIdText };
const start = { ...id, status: z.int().min(200).max(599) };
const chunk = { ...id, seq: count, data: textOf(LLM_LIMITS.chunkBytes) };
const end = { ...id, bytes: count };

export const llmFromGateway = {
  /** The runner judges method, path and the size of the body itself, because each has its own error code. */
  'llm.request': {
    read: z.object({
      ...id,
      method: z.string(),
      path: z.string(),
      body: absent(z.string()),
      stream: orElse(z.boolean(), false),
      timeoutSec: orElse(timeoutSec, 0),
    }),
    write: z.strictObject({
      ...id,
      method: z.enum(['GET', 'POST']),
      path: name,
      body: textOf(LLM_LIMITS.bodyBytes).optional(),
      stream: z.boolean(),
      timeoutSec,
    }),
  },
  'llm.cancel': { read: z.object(id), write: z.strictObject(id) },
} as const;
export type LlmRequest = z.infer<(typeof llmFromGateway)['llm.request']['read']>;

export const llmFromRunner = {
  'llm.response.start': {
    read: z.object({ ...start, contentType: absent(prose) }),
    write: z.strictObject({ ...start, contentType: textOf(LLM_LIMITS.contentTypeBytes).optional() }),
  },
  'llm.response.chunk': { read: z.object(chunk), write: z.strictObject(chunk) },
  'llm.response.end': { read: z.object(end), write: z.strictObject(end) },
  'llm.error': {
    read: z.object({ ...id, code: name, message: absent(prose) }),
    write: z.strictObject({ ...id, code: z.enum(ERROR_CODES), message: prose.optional() }),
  },
} as const;

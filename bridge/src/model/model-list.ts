/** Fetches the model server's list of models. */
import { type ModelList, UNKNOWN_SERVER } from '../core/model-server.js';
import { ModelError, refuseKey, requestModel } from './model-request.js';
import type { ModelTarget } from './model-target.js';

const LIST_MS = 10_000;
const MAX_LIST_BYTES = 4 * 1024 * 1024;

/**
 * Maps a model's `owned_by` field to the kind of server. The first match wins. Ollama is first because it puts the
 * model's namespace in that field, and a namespace could be named like another server.
 */
const KINDS: ReadonlyMap<unknown, string> = new Map([
  ['library', 'ollama'],
  ['llamacpp', 'llamacpp'],
  ['organization_owner', 'lmstudio'],
  ['vllm', 'vllm'],
]);

type Entry = { readonly id?: unknown; readonly owned_by?: unknown } | null;

/** Returns the server's model names without validating them. @throws an error that `reasonOf` can describe */
export async function listModels(target: ModelTarget, abort = new AbortController()): Promise<ModelList> {
  const late = setTimeout(() => abort.abort(new ModelError(`it lists no models within ${LIST_MS / 1_000} s`)), LIST_MS);
  try {
    const entries = entriesOf(await readList(target, abort.signal));
    const owners = new Set(entries.map((entry) => entry?.owned_by));
    return {
      serverKind: [...KINDS].find(([owner]) => owners.has(owner))?.[1] ?? UNKNOWN_SERVER,
      models: entries.map((entry) => entry?.id).filter((id) => typeof id === 'string'),
    };
  } catch (error) {
    throw abort.signal.aborted ? abort.signal.reason : error;
  } finally {
    clearTimeout(late);
    abort.abort();
  }
}

async function readList(target: ModelTarget, signal: AbortSignal): Promise<string> {
  const response = await requestModel(target, { path: '/v1/models', body: null, isStream: false }, signal);
  const { statusCode } = response;
  refuseKey(response);
  if (statusCode !== 200) throw new ModelError(`it answers /v1/models with HTTP ${statusCode}`);
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > MAX_LIST_BYTES) throw new ModelError(`its list of models has more than ${MAX_LIST_BYTES} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

function entriesOf(text: string): readonly Entry[] {
  try {
    const { data } = JSON.parse(text) as { readonly data?: unknown };
    // Ollama sends null if it has no model.
    if (data === null) return [];
    if (Array.isArray(data)) return data;
  } catch {
    // Discard the parser's error, because it would quote the response.
  }
  throw new ModelError('its answer to /v1/models is not a list of models');
}

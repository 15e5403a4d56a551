/**
 * Serves the routes below `/internal/v1/files`, which `openapi.json` describes. The caller has checked the token and
 * read the body.
 */
import { BucketRefused } from './bucket-refused.js';
import { checkKey, FileError, type FileStore } from './file-store.js';

/** An authenticated request. `path` begins with `/files`. */
export interface FilesCall {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly body: Readonly<Record<string, unknown>> | undefined;
}

/** Status and JSON text of the answer. */
export interface FilesAnswer {
  readonly status: number;
  readonly text: string;
}

/** Answers one call. Never throws. */
export async function answerFilesCall(store: FileStore, call: FilesCall): Promise<FilesAnswer> {
  try {
    return { status: 200, text: JSON.stringify(await route(store, call)) };
  } catch (error) {
    const known = asAnswered(error);
    return { status: known.status, text: JSON.stringify({ error: known.code, message: known.message }) };
  }
}

function asAnswered(error: unknown): FileError {
  if (error instanceof BucketRefused) return new FileError('store_refused', error.message);
  return error instanceof FileError ? error : new FileError('store_failed', 'the store failed unexpectedly');
}

async function route(store: FileStore, { method, path, query, body = {} }: FilesCall): Promise<object> {
  switch (`${method} ${path}`) {
    case 'POST /files/url': {
      const { method: wanted, maxBytes, orgId, evictable } = body;
      if (wanted !== 'GET' && wanted !== 'PUT') throw new FileError('bad_request', 'method must be GET or PUT');
      if (maxBytes !== undefined && !(Number.isSafeInteger(maxBytes) && Number(maxBytes) >= 0)) {
        throw new FileError('bad_request', 'maxBytes must be a non-negative integer');
      }
      if (orgId !== undefined && !(typeof orgId === 'string' && /^[^\p{Cc}\p{Cs}]{1,256}$/u.test(orgId))) {
        throw new FileError('bad_request', 'orgId must be a string of 1 to 256 characters');
      }
      if (evictable !== undefined && evictable !== 'cache' && evictable !== 'transit') {
        throw new FileError('bad_request', 'evictable must be cache or transit');
      }
      const limit = maxBytes === undefined ? {} : { maxBytes: Number(maxBytes) };
      const owner = orgId === undefined ? {} : { orgId };
      return {
        url: await store.presign({ method: wanted, key: checkKey(body['key']), ...limit, ...owner, evictable }),
      };
    }
    case 'POST /files/move':
      await store.move(checkKey(body['from']), checkKey(body['to']));
      return {};
    case 'GET /files/usage':
      if (store.usage === undefined) break;
      return await store.usage();
    case 'GET /files':
      return { files: await store.list(query.get('prefix') ?? '', query.get('after') ?? '') };
    case 'DELETE /files':
      await store.remove(query.getAll('key').map(checkKey));
      return {};
  }
  throw new FileError('no_such_file', 'there is no such route');
}

/**
 * Detects a session's dialect, which is the variant of the workspace ops that its engine client expects. The name of
 * the session's template identifies the client.
 *
 * - `reelbolt`: ReelBolt's engine. It expects its own project layout, and sends arguments that need `respelled`.
 * - `released`: `@reelhost/engine`. It gets the entry kind `directory` for `dir`, and the error code `invalid_path` for
 *   `not_found`, which openapi.json promises for its template, `remotion-basic`.
 * - `plain`: any other client.
 */
export type Dialect = 'reelbolt' | 'released' | 'plain';

/** Returns the dialect of the client that sent a job with this `spec`. */
export function dialectOf(spec: unknown): Dialect {
  const { template } = Object(spec) as Record<string, unknown>;
  const { name } = Object(template) as Record<string, unknown>;
  if (name === 'remotion-template') return 'reelbolt';
  return name === 'remotion-basic' ? 'released' : 'plain';
}

/** The longest time limit that ReelBolt's runner grants a command. */
const MAX_COMMAND_SEC = 21_600;

/**
 * Converts the op arguments of ReelBolt's engine to the form that we accept. ReelBolt's agents write these arguments,
 * and refusing them could end a whole workflow. The converted arguments are validated like any others.
 */
export function respelled(op: string, args: unknown): unknown {
  if (typeof args !== 'object' || args === null) return args;
  const { path, manifest, timeoutSec } = args as Record<string, unknown>;
  return {
    ...args,
    ...(typeof path === 'string' && { path: path === '' && op === 'listFiles' ? '.' : path.replaceAll('\\', '/') }),
    ...(op === 'hydrate' && Array.isArray(manifest) && { manifest: manifest.map((file) => respelled('stage', file)) }),
    ...(typeof timeoutSec === 'number' && { timeoutSec: Math.min(Math.max(timeoutSec, 0), MAX_COMMAND_SEC) }),
  };
}

/**
 * Detects the dialect of a session from the template that it names. Engine clients differ in a few details of the
 * workspace ops.
 *
 * - `reelbolt`: ReelBolt's engine. It expects its own file names, and spellings that its runner accepts.
 * - `released`: `@reelhost/engine`. Up to 0.2.0 it passes the entry kind `directory` and the error code `invalid_path`
 *   on to its callers unchanged.
 * - `plain`: anybody else.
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

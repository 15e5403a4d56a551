/**
 * Engine clients disagree on a few words of the workspace ops. The template that a session names tells which one speaks.
 *
 * - `reelbolt`: ReelBolt's engine. It expects its own file names, and spellings that its runner accepts.
 * - `released`: `@reelhost/engine`. Up to 0.2.0 it hands `directory` and `invalid_path` to its callers unchanged.
 * - `plain`: anybody else.
 */
export type Dialect = 'reelbolt' | 'released' | 'plain';

/** `spec` is that of the job. */
export function dialectOf(spec: unknown): Dialect {
  const { template } = Object(spec) as Record<string, unknown>;
  const { name } = Object(template) as Record<string, unknown>;
  if (name === 'remotion-template') return 'reelbolt';
  return name === 'remotion-basic' ? 'released' : 'plain';
}

/** The longest time limit that ReelBolt's runner grants a command. */
const MAX_COMMAND_SEC = 21_600;

/**
 * The arguments of an op of ReelBolt's engine in our spelling. Its agents write them, and a refusal can end their
 * workflow. The result is checked like any other arguments.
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

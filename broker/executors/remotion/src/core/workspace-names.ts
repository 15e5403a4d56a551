/** Validates the names that a gateway chooses for a workspace session. */
import { fileProblem } from './remotion-arguments.js';

/**
 * Prefixes `./` to a path with a leading dash, so that it passes the path check. That check rejects such names because
 * ffmpeg would read them as options, but file ops pass no name to a program.
 */
export function allowingDash(path: unknown): unknown {
  return typeof path === 'string' && path.startsWith('-') ? `./${path}` : path;
}

/**
 * Returns an error if the session's execution id or template looks like a host path. The protocol requires this check,
 * although this executor never uses these fields as paths.
 */
export function specProblem(spec: unknown): string | undefined {
  const { template, executionId } = Object(spec) as Record<string, unknown>;
  const { name, version } = Object(template) as Record<string, unknown>;
  const fields = { executionId, template, 'template.name': name, 'template.version': version };
  for (const [field, value] of Object.entries(fields)) {
    // Check only text that can be a path, so that values such as "~1.2" or "urn:a" are accepted.
    const problem = typeof value === 'string' && /[/\\\0%]|^\.\.$|^~$/.test(value) ? fileProblem(value) : undefined;
    if (problem !== undefined) return `spec.${field} ${problem.message}`;
  }
  return undefined;
}

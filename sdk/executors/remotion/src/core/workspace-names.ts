/** Names that a gateway chooses for a workspace session. */
import { fileProblem } from './remotion-arguments.js';

/** Media sessions refuse a leading dash, which ffmpeg would read as an option. File ops pass no name to a program. */
export function allowingDash(path: unknown): unknown {
  return typeof path === 'string' && path.startsWith('-') ? `./${path}` : path;
}

/** The image has one template, so these fields select nothing. The protocol still refuses any that looks like a host path. */
export function specProblem(spec: unknown): string | undefined {
  const { template, executionId } = Object(spec) as Record<string, unknown>;
  const { name, version } = Object(template) as Record<string, unknown>;
  const fields = { executionId, template, 'template.name': name, 'template.version': version };
  for (const [field, value] of Object.entries(fields)) {
    // Without a separator, text such as "~1.2" or "urn:a" is no path.
    const problem = typeof value === 'string' && /[/\\\0%]|^\.\.$|^~$/.test(value) ? fileProblem(value) : undefined;
    if (problem !== undefined) return `spec.${field} ${problem.message}`;
  }
  return undefined;
}

/** Resolves the placeholders `{uses.…}` and `{after.…}`, and builds the environment variables that carry them. */
import { jobPlaceholdersOf } from '@reelhost/daemon/tasks/command-task';
import {
  type AfterPlaceholder,
  demandsOf,
  dependencyCountFault,
  type JobDemands,
  readJobPlaceholder,
} from '@reelhost/daemon/tasks/job-placeholders';
import { shellWord } from '@reelhost/protocol/internal';
import { type Dependency, type TaskContext, TaskError } from '@reelhost/sdk';
import { fillVariable, type Values } from './arguments.js';
import { dependencyBytes, dependencyText } from './dependency-values.js';

type Variables = Readonly<Record<string, string>>;

const UNIT_VARIABLE = 'REELHOST_USES_';

/**
 * Returns the values of the `{uses.…}` and `{after.…}` placeholders in `templates`, by name.
 * @throws TaskError `invalid_args`
 */
export async function jobValues(templates: readonly string[], job: TaskContext): Promise<Values> {
  const names = jobPlaceholdersOf(templates);
  if (names.length === 0) return {};
  const after = dependenciesFor(demandsOf(names), job);
  const values: Record<string, string> = {};
  for (const name of names) {
    const found = readJobPlaceholder(name);
    if (found?.kind === 'uses') values[name] = unitsOf(found.resource, job);
    else if (found !== undefined) {
      const dependency = after[(found.number ?? 1) - 1];
      if (dependency === undefined) throw invalid(`{${name}}: dependencies count from 1`);
      values[name] = await dependencyText(dependency, found, job);
    }
  }
  return values;
}

/**
 * Yields the standard input that a task's `stdin` placeholder asks for. If the placeholder has a number, as in
 * `{after.2.stdout}`, the bytes come from that dependency, and otherwise from all dependencies in order.
 * @throws TaskError `invalid_args`
 */
export async function* dependencyInput(wanted: AfterPlaceholder, job: TaskContext): AsyncGenerator<Uint8Array> {
  const after = dependenciesFor(demandsOf([], wanted), job);
  const { number } = wanted;
  for (const dependency of number === undefined ? after : after.slice(number - 1, number)) {
    for await (const chunk of dependencyBytes(dependency, wanted, job)) {
      job.signal.throwIfAborted();
      yield chunk;
    }
  }
}

function dependenciesFor(demands: JobDemands, job: TaskContext): readonly Dependency[] {
  const after = demands.after === 0 && demands.single === null ? [] : (job.after ?? []);
  const fault = dependencyCountFault(demands, after.length);
  if (fault !== undefined) throw invalid(fault);
  return after;
}

function unitsOf(resource: string, { units = {} }: TaskContext): string {
  if (Object.hasOwn(units, resource)) return units[resource]?.join(',') ?? '';
  const fix = `list its units in [resources], and put it into the task's uses or give --uses ${shellWord(resource)}`;
  throw invalid(`{uses.${resource}}: the job holds no named unit of ${resource}; ${fix}`);
}

/**
 * Extends `env` with the filled templates, and with variables such as `REELHOST_USES_GPU` for the units of `gpu`. A
 * `REELHOST_USES_` variable that is already in `env` is dropped, because it describes another job: one that started
 * this host, or that submitted this job.
 * @param directory the base of `{name:path}`
 * @throws TaskError `invalid_args`
 */
export async function jobEnvironment(
  env: Variables,
  templates: Variables,
  job: TaskContext,
  directory: string,
): Promise<Variables> {
  const values = await jobValues(Object.values(templates), job);
  return Object.fromEntries([
    ...Object.entries(env).filter(([name]) => !name.startsWith(UNIT_VARIABLE)),
    ...Object.entries(templates).map(([name, template]) => [name, fillVariable(template, values, directory)]),
    ...Object.entries(job.units ?? {}).map(([name, units]) => [variableOf(name), units.join(',')]),
  ]);
}

function variableOf(resource: string): string {
  return UNIT_VARIABLE + resource.toUpperCase().replace(/[.-]/g, '_');
}

function invalid(message: string): TaskError {
  return new TaskError('invalid_args', message, { final: true });
}

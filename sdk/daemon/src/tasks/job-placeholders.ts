/**
 * Parses the placeholders whose values come from the broker: `{uses.…}` for the units that a job holds, and `{after.…}`
 * for the outcomes of its dependencies.
 */

export type DependencyField = 'id' | 'state' | 'stdout' | 'result' | 'error';

/**
 * A parsed `{after.…}` placeholder, such as `{after.2.result.a.b}`. `number` selects a dependency, counting from 1. If
 * it is undefined, the placeholder refers to the job's only dependency.
 */
export interface AfterPlaceholder {
  readonly kind: 'after';
  readonly number: number | undefined;
  readonly field: DependencyField;
  readonly path: readonly string[];
}

export type JobPlaceholder = { readonly kind: 'uses'; readonly resource: string } | AfterPlaceholder;

const USES = /^uses\.([A-Za-z0-9][\w.-]{0,63})$/;
const AFTER = /^after\.(?:(\d{1,4})\.)?(?:(id|state|stdout)|(result|error)(?:\.(.+))?)$/;

export const STDIN_RULE = 'must be one placeholder of a dependency, such as "{after.stdout}" or "{after.result}"';
export const TWO_INPUTS = 'its [[task]] has the key stdin, so the job cannot also have --stdin';

/** Parses a `uses.…` or `after.…` name, and returns undefined for any other. Other names with a dot stay text. */
export function readJobPlaceholder(name: string): JobPlaceholder | undefined {
  const [, resource] = USES.exec(name) ?? [];
  if (resource !== undefined) return { kind: 'uses', resource };
  const [, digits, plain, nested, path] = AFTER.exec(name) ?? [];
  const field = (plain ?? nested) as DependencyField | undefined;
  const number = digits === undefined ? undefined : Number(digits);
  return field && { kind: 'after', number, field, path: path?.split('.') ?? [] };
}

/**
 * Parses the `stdin` key of a `[[task]]`, or returns undefined if it breaks {@link STDIN_RULE}. Here an `{after.…}`
 * placeholder without a number stands for all of the job's dependencies.
 */
export function readStdinPlaceholder(text: string): AfterPlaceholder | undefined {
  const found = readJobPlaceholder(/^\{([^{}:]+)\}$/.exec(text)?.[1] ?? '');
  return found?.kind === 'after' && found.number !== 0 ? found : undefined;
}

/** The resources and dependencies that a job needs for its `{uses.…}` and `{after.…}` placeholders to be filled. */
export type JobDemands = {
  /** The resources of which the job must hold named units. */
  readonly units: string[];
  /** The minimum number of dependencies. */
  readonly after: number;
  /** An `{after.…}` placeholder without a number, or null. A job that uses one may have only one dependency. */
  readonly single: string | null;
};

export function demandsOf(names: readonly string[], stdin?: AfterPlaceholder): JobDemands {
  const units: string[] = [];
  let after = stdin === undefined ? 0 : (stdin.number ?? 1);
  let single: string | null = null;
  for (const name of names) {
    const found = readJobPlaceholder(name);
    if (found?.kind === 'uses') units.push(found.resource);
    else if (found !== undefined) {
      after = Math.max(after, found.number ?? 1);
      if (found.number === undefined) single = name;
    }
  }
  return { units, after, single };
}

/** Returns why the `{after.…}` placeholders cannot be filled from `count` dependencies, or undefined if they can. */
export function dependencyCountFault({ after, single }: JobDemands, count: number): string | undefined {
  if (count < after) {
    const needed = after === 1 ? 'a dependency' : `${after} dependencies`;
    return `its {after.…} placeholders need ${needed}, and the job has ${count || 'none'}; submit it with --after ID`;
  }
  if (single === null || count === 1) return undefined;
  return `{${single}} is ambiguous with ${count} dependencies; number it, as in {${single.replace('.', '.1.')}}`;
}

/** Formats a job's name for `jobs`, `status` and `top`. */
import { hasCommandOrder, readOrderedEnvironment } from '@reelhost/daemon/commands/command-order';
import { plain } from '../../terminal/terminal.js';
import type { JobEntry } from './history.js';

type Named = Pick<JobEntry, 'from' | 'what' | 'name' | 'org'>;

/** The organisation that a reelhost gateway sends for a job that names none. */
const NO_ORG = 'default';

/** Formats a job's name, as in "Podcast 12 (acme)" or "SEED=… python3 train.py". */
export function jobName({ what, name, org }: Omit<Named, 'from'>, envNames: readonly string[] = []): string {
  const title = name ?? `${envNames.map((each) => `${each}=… `).join('')}${what}`;
  return `${title}${org === undefined || org === NO_ORG ? '' : ` (${org})`}`;
}

/** Formats a step's name, as in "encode", or "part-2 > encode" for a nested step. */
export function stepName(path: readonly string[]): string {
  return path.join(' > ');
}

/** The name, after "[gateway]" or "[bencher]" for a remote job. */
export function markedName(job: Named, envNames?: readonly string[]): string {
  return `${job.from === 'local' ? '' : `[${job.from}] `}${jobName(job, envNames)}`;
}

/** Returns the job's name as `jobs` lists it, before it is truncated to the terminal's width. */
export function listedName(job: JobEntry, stateDir: string | undefined): string {
  return plain(markedName(job, stateDir === undefined ? [] : envNamesOf(stateDir, job.id)));
}

/** The variables that a job got with `--env`. Their values may be secrets, and are never shown. */
export function envNamesOf(stateDir: string, id: string): string[] {
  const order = hasCommandOrder(id) ? readOrderedEnvironment(stateDir, id) : null;
  return order === null ? [] : Object.keys({ ...order.named, ...order.templates });
}

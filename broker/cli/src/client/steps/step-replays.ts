/**
 * Builds the messages about a job's replayed steps. The user needs them, because the broker cannot know whether the
 * recorded results are still valid.
 */
import { type JobView, LOCAL_RUN_TASK } from '@reelhost/protocol/internal';
import { count } from '../../terminal/amounts.js';
import { plain } from '../../terminal/terminal.js';
import type { Broker } from '../connect/connection.js';
import { shortId } from '../jobs/job-ids.js';
import { stepName } from '../jobs/job-names.js';
import { readStepViews } from './steps.js';

/** A shortened list keeps this many names at each end. */
const KEPT_NAMES = 5;
const KEPT_WARNINGS = 2;

/** The steps that the next attempt of a job will not run. Steps nested within these are not listed. */
export interface SkippedSteps {
  readonly done: readonly string[];
  /** The steps whose failure is replayed, because the script had continued after them before it was interrupted. */
  readonly failed: readonly string[];
  /** The finished encodes, also those within other steps. */
  readonly encodes?: readonly { readonly id: string; readonly name: string }[];
}

export async function readSkippedSteps(client: Broker, id: string): Promise<SkippedSteps> {
  const skipped = (await readStepViews(client, id)).filter((step) => hasSucceeded(step) || step.passed === true);
  const paths = new Set(skipped.map(({ step_path: path = [] }) => JSON.stringify(path)));
  const outermost = skipped.filter(
    ({ step_path: path = [] }) => !path.some((_, at) => paths.has(JSON.stringify(path.slice(0, at)))),
  );
  const namesOf = (steps: readonly JobView[]): string[] => steps.map(({ step_path: path = [] }) => stepName(path));
  return {
    done: namesOf(outermost.filter(hasSucceeded)),
    failed: namesOf(outermost.filter((step) => !hasSucceeded(step))),
    encodes: skipped
      .filter((step) => step.task === LOCAL_RUN_TASK && hasSucceeded(step))
      .map(({ id = '', step_path: path = [] }) => ({ id, name: stepName(path) })),
  };
}

export function hasSucceeded({ state, failure }: JobView): boolean {
  return state === 'completed' && failure === undefined;
}

/** Describes the skipped steps, to continue a sentence whose subject is the job. Undefined if no step is skipped. */
export function skippedStepsText(id: string, { done, failed }: SkippedSteps): string | undefined {
  const parts = [
    done.length > 0 && `skips ${count(done.length, 'finished step')} without checking any files: ${listed(done)}`,
    failed.length > 0 && `replays the failure of ${listed(failed)}, which the script had gone past`,
  ].filter(Boolean);
  return parts.length === 0 ? undefined : `${parts.join('; it ')}; ${afreshAdvice(id)}`;
}

/** The quoted names. A long list is shortened. */
export function listed(names: readonly string[]): string {
  return ends(names.map(quoted), KEPT_NAMES, (left) => `${left} more`).join(', ');
}

/** Returns the advice on how to run all steps again. `id` is the id of the outermost job. */
export function afreshAdvice(id: string): string {
  return `to run all steps afresh: reelhost rerun ${shortId({ id })}`;
}

/** Returns a warning if this step was replayed after an earlier step had run again. */
export function staleWarning({
  id,
  root = id,
  step_path: path = [],
  stale_after: earlier,
}: JobView): string | undefined {
  if (earlier === undefined) return undefined;
  const name = quoted(stepName(path));
  const advice = `if ${name} uses its results, run all steps afresh: reelhost rerun ${shortId({ id: root })}`;
  return `warning: step ${name} is replayed, but step ${quoted(stepName(earlier))} before it has run again; ${advice}`;
}

/** Returns a warning if a job is done although a request for this step was refused. */
function refusalWarning({ id, root = id, step_path: path = [], refused }: JobView): string | undefined {
  if (refused === undefined) return undefined;
  const name = quoted(stepName(path));
  if (refused === 'duplicate')
    return `warning: the job went on although a second step named ${name} was refused; give each step its own name`;
  const advice = `if its earlier result is not enough, run all steps afresh: reelhost rerun ${shortId({ id: root })}`;
  return `warning: the job went on although step ${name} was refused, because its arguments have changed; ${advice}`;
}

/**
 * Returns the warnings about a job's steps that were refused, or were replayed after an earlier step had run again.
 * Without `isWhole`, a long list is shortened.
 */
export async function readStaleWarnings(client: Broker, id: string, isWhole = false): Promise<string[]> {
  return staleWarnings(id, await readStepViews(client, id), isWhole);
}

/** Like {@link readStaleWarnings}, for steps that have already been read. */
export function staleWarnings(id: string, steps: readonly JobView[], isWhole = false): string[] {
  const warnings = steps.flatMap((step) => refusalWarning(step) ?? staleWarning(step) ?? []);
  const rest = (left: number): string =>
    `warning: the same holds for ${count(left, 'other step')}; see: reelhost jobs ${shortId({ id })} --log`;
  return isWhole ? warnings : ends(warnings, KEPT_WARNINGS, rest);
}

function quoted(name: string): string {
  return `"${plain(name)}"`;
}

/** Returns the first and the last `kept` items, with the text from `between` in place of the omitted ones. */
function ends(items: readonly string[], kept: number, between: (left: number) => string): string[] {
  const left = items.length - 2 * kept;
  return left <= 1 ? [...items] : [...items.slice(0, kept), between(left), ...items.slice(-kept)];
}

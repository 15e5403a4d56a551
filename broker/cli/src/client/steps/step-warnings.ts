/**
 * Collects the warnings about a job and its steps for the user who waits for the job. A step's own command prints its
 * warnings too, but the script may hide its standard error.
 */

import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { readJobWarnings } from '@reelhost/daemon/output/warnings';
import { MAX_WATCHED_JOBS } from '@reelhost/protocol';
import type { JobView } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { count } from '../../terminal/amounts.js';
import { plain } from '../../terminal/terminal.js';
import { inspect } from '../connect/connection.js';
import { inBatches } from '../jobs/history.js';
import { shortId } from '../jobs/job-ids.js';
import { stepName } from '../jobs/job-names.js';
import { untilEnd } from '../progress/job-wait.js';
import { fewWarnings } from './few-warnings.js';
import { hasSucceeded, listed, staleWarnings } from './step-replays.js';
import { readStepViews } from './steps.js';

/** The longest wait for the warnings, because a host that stops after its last job may be gone before it answers. */
const ANSWER_WITHIN_MS = 5_000;

type Label = readonly [id: string, label: string];

/**
 * Reads the warnings of jobs that have ended. It never fails, and leaves out a job for which the broker gives no
 * answer.
 */
export async function readStepWarnings(client: BrokerClient, ids: readonly string[]): Promise<string[]> {
  const ask = async <T>(question: () => Promise<T>): Promise<T | undefined> => {
    if (!client.isConnected) return undefined;
    return (await untilEnd(question(), undefined, ANSWER_WITHIN_MS).catch(() => undefined)) as T | undefined;
  };
  const scripts = (await ask(() => withSteps(client, ids))) ?? [];
  const ofSteps = (await inBatches(scripts, async (id) => (await ask(() => warningsOf(client, id))) ?? [])).flat();
  const labels = new Map([
    ...ids.map((id): Label => [id, shortId({ id })]),
    ...ofSteps.flatMap(({ labels }) => labels),
  ]);
  return [...executorWarnings(client, labels), ...ofSteps.flatMap(({ warnings }) => warnings)];
}

/**
 * Returns the executors' warnings about successful jobs, shortened to a few lines.
 * @param labels what to call each job, by id
 */
export function executorWarnings(
  { terms }: Pick<BrokerClient, 'terms'>,
  labels: ReadonlyMap<string, string>,
): string[] {
  const stateDir = stateDirOf(terms);
  if (stateDir === undefined) return [];
  const outputDir = outputDirOf(stateDir);
  return fewWarnings(
    [...labels].flatMap(([id, label]) => readJobWarnings(outputDir, id).map((text) => ({ label, text }))),
  ).map((line) => plain(line));
}

/** Returns the ids of the jobs that have steps. It queries many jobs at once, to avoid one query per job. */
async function withSteps(client: BrokerClient, ids: readonly string[]): Promise<readonly string[]> {
  const found: string[] = [];
  for (let at = 0; at < ids.length; at += MAX_WATCHED_JOBS)
    found.push(...(await inspect(client, 'with_steps', { jobIds: ids.slice(at, at + MAX_WATCHED_JOBS) })).data);
  return found;
}

async function warningsOf(client: BrokerClient, id: string): Promise<{ labels: Label[]; warnings: string[] }> {
  const steps = await readStepViews(client, id);
  const labels = steps.map((step): Label => [step.id ?? '', `step "${stepName(step.step_path ?? [])}"`]);
  return { labels, warnings: await replayWarnings(client, id, steps) };
}

async function replayWarnings(client: BrokerClient, id: string, steps: readonly JobView[]): Promise<string[]> {
  const warnings = staleWarnings(id, steps);
  if (steps.every(hasSucceeded)) return warnings;
  const { data: job } = await inspect(client, 'job', { id });
  const names = (hasSucceeded(job) ? abandonedSteps(job, steps) : []).map(({ step_path: path = [] }) => stepName(path));
  if (names.length === 0) return warnings;
  const what = `${shortId(job)} is done without ${count(names.length, 'step')} that an earlier attempt left unfinished`;
  // Advise removing the files first, because a rerun of the script would find the same incomplete files.
  const advice = `remove any incomplete files, then: reelhost rerun ${shortId(job)}`;
  return [...warnings, `warning: ${what}: ${listed(names)}; ${advice}`];
}

/**
 * Lists the steps that failed or were interrupted in an earlier attempt of their script, and that its last attempt did
 * not request again. For example, `make` skips a step whose target exists, even if it is half-written. A failed step is
 * left out if the script had continued after it, because that failure is replayed.
 */
function abandonedSteps(job: JobView, steps: readonly JobView[]): JobView[] {
  const byPath = new Map([job, ...steps].map((each) => [JSON.stringify(each.step_path ?? []), each]));
  return steps.filter((step) => {
    const script = byPath.get(JSON.stringify(step.step_path?.slice(0, -1)));
    return !hasSucceeded(step) && step.passed !== true && (step.completed_at ?? 0) <= (script?.started_at ?? 0);
  });
}

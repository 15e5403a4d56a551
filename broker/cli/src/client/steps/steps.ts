/**
 * Reads and describes the steps of a job. The broker treats each step as a job, but lists show only the outermost job.
 */
import type { JobView } from '@reelhost/protocol/internal';
import { type Broker, codeOf, inspect, inspectPages } from '../connect/connection.js';
import { entryOf, type JobEntry } from '../jobs/history.js';
import { type IdFormat, shortId } from '../jobs/job-ids.js';
import { jobName, stepName } from '../jobs/job-names.js';
import { withCommandTitles } from '../jobs/queued-command.js';

/** The maximum number of jobs that the broker returns in one page. */
const PAGE = 500;

/** All recorded steps of a job or of a step, nested ones too, in the order of their first use. */
export async function readSteps(client: Broker, { id, root = id, stepPath = [] }: JobEntry): Promise<JobEntry[]> {
  const nested = (await readStepViews(client, root)).filter(
    ({ step_path: path = [] }) => path.length > stepPath.length && stepPath.every((name, at) => path[at] === name),
  );
  return withCommandTitles(client, nested).map((step) => entryOf([step]));
}

/** Reads all steps of an outermost job, in the broker's own format. */
export async function readStepViews(client: Broker, root: string): Promise<JobView[]> {
  const all: JobView[] = [];
  try {
    for await (const page of inspectPages(client, 'steps', { id: root, limit: PAGE })) all.push(...page);
  } catch (error) {
    // The broker may just have removed the job.
    if (!['not_found', 'job_expired'].includes(codeOf(error) ?? '')) throw error;
  }
  return all;
}

/** Returns a text such as "step encode of job 1a2b3c4d (talk.mov)", or undefined if the job is not a step. */
export async function describeStep(
  client: Broker,
  { root, stepPath = [] }: JobEntry,
  formatId: IdFormat = shortId,
): Promise<string | undefined> {
  if (root === undefined) return undefined;
  const { data } = await inspect(client, 'jobs', { id: root, limit: 1 });
  const name = data.length === 0 ? '' : ` (${jobName(entryOf(withCommandTitles(client, data)))})`;
  return `step ${stepName(stepPath)} of job ${formatId({ id: root })}${name}`;
}

/** Explains why `reelhost COMMAND` does not accept a step. Returns undefined if the job is not a step. */
export function stepRefusal({ root }: JobEntry, command: string): string | undefined {
  return root && `it is a step; name its job: reelhost ${command} ${shortId({ id: root })}`;
}

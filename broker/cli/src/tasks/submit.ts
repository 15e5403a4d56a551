/** `reelhost submit`: jobs of any task. All input is validated before the first job is submitted. */
import type { BrokerClient, EnqueueRequest, RawJson } from '@reelhost/sdk';
import { asCommandError } from '../client/broker-access.js';
import { type JobFlags, jobOptions, submitter } from '../client/job-options.js';
import { INTERRUPTED } from '../client/job-progress.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { hasUndecodedArgument } from '../run/environment.js';
import { print, printJson, remark } from '../terminal/terminal.js';
import { parseArgumentLines, readArguments, readInput } from './arguments.js';
import { type FollowedJob, follow, interruptSignal } from './follow.js';
import { lookUpTask, requireArguments, withTaskHost } from './task-host.js';

/** Jobs that are sent at once, and so share a commit. */
const AT_ONCE = 64;

/** The options of `submit`. */
export interface SubmitOptions extends PathOptions, JobFlags {
  readonly wait?: boolean;
  readonly jsonl?: string;
  readonly json?: boolean;
}

interface Input {
  readonly args: RawJson;
  readonly line?: number;
}

/** @returns 0; with `--wait` 1 if a job did not succeed; 130 after Ctrl-C */
export async function submitTask(task: string, operand: string | undefined, options: SubmitOptions): Promise<number> {
  const { jsonl, json = false, wait = false } = options;
  const inputs = await readInputs(task, operand, jsonl);
  if (inputs.length === 0) {
    remark('the input has no lines; no job was submitted');
    return ExitCode.done;
  }
  return withTaskHost(options, async (client) => {
    const request = { ...(await jobOptions(client, options)), ...submitter(client), task };
    const { warning, required } = await lookUpTask(client, task);
    for (const { args, line } of inputs) requireArguments(task, required, args, line ? `line ${line}: ` : '');
    const interrupt = interruptSignal();
    const { jobs, failure } = await enqueueAll(client, request, inputs, interrupt);
    if (jobs.length === 0) throw failure;
    if (warning !== undefined) remark(`warning: ${warning}\nIts jobs wait for one; "reelhost cancel ID" ends them.`);
    if (jobs.length < inputs.length) remark(describeRest(inputs, jobs));
    if (wait && failure === undefined)
      return follow(client, jobs, { asRecords: json || jsonl !== undefined, interrupt, cancels: true });
    // Only now: a reader that leaves early, such as `head`, ends this process.
    for (const { handle, line } of jobs) {
      if (json) printJson({ schema: 'reelhost.submit/1', id: handle.jobId, task, line }, true);
      else print(handle.jobId);
    }
    if (failure !== undefined) throw failure;
    return jobs.length < inputs.length ? INTERRUPTED : ExitCode.done;
  });
}

async function readInputs(task: string, operand?: string, jsonl?: string): Promise<readonly Input[]> {
  if (/^\{|^$/.test(task)) throw new CommandError(ExitCode.usage, 'name the task first: reelhost submit TASK [JSON]');
  if (hasUndecodedArgument()) throw new CommandError(ExitCode.usage, 'an argument is not UTF-8, which JSON must be');
  if (jsonl === undefined) return [{ args: await readArguments(operand) }];
  if (operand !== undefined)
    throw new CommandError(ExitCode.usage, 'give the arguments as JSON or with --jsonl, not both');
  return parseArgumentLines(await readInput(jsonl));
}

/** Stops at the first refusal, or at an interrupt. */
async function enqueueAll(
  client: BrokerClient,
  request: Omit<EnqueueRequest, 'args'>,
  inputs: readonly Input[],
  interrupt: AbortSignal,
): Promise<{ readonly jobs: FollowedJob[]; readonly failure: unknown }> {
  const jobs: FollowedJob[] = [];
  let failure: unknown;
  for (let at = 0; at < inputs.length && failure === undefined && !interrupt.aborted; at += AT_ONCE) {
    const sent = inputs
      .slice(at, at + AT_ONCE)
      .map(async ({ args, line }) => ({ handle: await client.enqueue({ ...request, args }), line }));
    for (const reply of await Promise.allSettled(sent)) {
      if (reply.status === 'fulfilled') jobs.push(reply.value);
      else failure ??= asCommandError(reply.reason);
    }
  }
  return { jobs, failure };
}

/** Tells where to resume. */
function describeRest(inputs: readonly Input[], jobs: readonly FollowedJob[]): string {
  const accepted = new Set(jobs.map(({ line }) => line));
  const last = jobs.at(-1)?.line ?? 0;
  const left = inputs.map(({ line = 0 }) => line).filter((line) => !accepted.has(line));
  const gaps = left.filter((line) => line < last).map((line) => `line ${line}`);
  const tail = gaps.length < left.length ? [`all from line ${left[gaps.length]} on`] : [];
  return `${jobs.length} of ${inputs.length} jobs were submitted; not confirmed: ${[...gaps, ...tail].join(', ')}`;
}

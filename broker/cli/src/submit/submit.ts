/** Implements `reelhost submit`, for tasks and commands. All input is validated before the first job is submitted. */

import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import { wholeOfQueue } from '@reelhost/protocol';
import type { JobLabels } from '@reelhost/protocol/internal';
import { namesGpus } from '@reelhost/protocol/internal';
import { BrokerError, type JobHandle } from '@reelhost/sdk';
import { interruptSignal } from '../client/caller/interrupt-signal.js';
import { asCommandError } from '../client/connect/broker-access.js';
import { checkCards } from '../client/jobs/job-cards.js';
import { jobName, jobOptions, submitter } from '../client/jobs/job-options.js';
import { printPauseNotices } from '../client/jobs/pause-notice.js';
import { enqueueJob, UnconfirmedJob } from '../client/jobs/unconfirmed-job.js';
import { INTERRUPTED } from '../client/progress/job-progress.js';
import { untilEnd } from '../client/progress/job-wait.js';
import { stepOf } from '../client/steps/step-request.js';
import type { PathOptions } from '../config/paths.js';
import { ExitCode, usage } from '../exit-codes.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { type FollowedJob, follow } from '../wait/follow.js';
import { followSubmitted, requireOutput } from '../wait/follow-output.js';
import { OutcomeSpool, releaseOutcome } from '../wait/outcome-spool.js';
import { defaultJobName } from './default-job-name.js';
import { requireDemands, taskUses } from './job-demands.js';
import { namesOf } from './job-variables.js';
import { type Input, type Submit, withOrder } from './order-writer.js';
import { readSubmission, type SubmissionFlags } from './submission.js';
import { awaitStep, enqueueStep } from './submit-step.js';
import { withTaskHostOnDemand } from './task-host.js';

/** How many jobs are sent at once, so that the broker can store them in one journal transaction. */
const AT_ONCE = 64;
/** How long the broker may take to confirm the jobs already sent, after Ctrl-C or SIGTERM. */
const INTERRUPTED_REPLY_MS = 25_000;
const PART_WARNING =
  'warning: a queue that begins with "part-of:" is reserved for the steps of a job; "reelhost jobs", filters and notifications leave its jobs out';

/** The options of `submit`. */
export interface SubmitOptions extends PathOptions, SubmissionFlags {
  readonly wait?: boolean;
  readonly follow?: boolean;
  readonly json?: boolean;
}

interface Sent {
  readonly jobs: FollowedJob[];
  readonly failure: unknown;
}

/**
 * Submits the job or the batch that the command line describes.
 * @param isAfterSeparator whether all `words` came after `--`
 * @returns the exit code: 0; 1 if it waited for a job that did not succeed; a command's own code with `--step`; 130
 * after Ctrl-C
 */
export function submitTask(
  words: readonly string[],
  isAfterSeparator: boolean,
  options: SubmitOptions,
): Promise<number> {
  const { jsonl, batch, json = false, wait = false } = options;
  const isBatch = (jsonl ?? batch) !== undefined;
  return withTaskHostOnDemand({ ...options, isBatch }, async (openHost, releaseHost) => {
    const submission = await readSubmission(words, isAfterSeparator, options, openHost);
    if (submission === undefined) {
      printNotice('the input has no lines; no job was submitted');
      return ExitCode.done;
    }
    const { task, inputs, order, leavesInput, warning, demands, isSent } = submission;
    const client = await openHost();
    // Leave out the working directory and umask for a queued command, because its order already holds them.
    const request = {
      ...(await jobOptions(client, options)),
      ...(!(order && isCommandTask(task)) && submitter()),
      task,
    };
    if (namesGpus({ ...request.uses, ...taskUses(client, task) }))
      await checkCards(client, order && namesOf(order.environment));
    await requireDemands(client, request, demands, order?.environment.templates);
    const step = stepOf(options);
    if (step !== undefined && inputs[0] !== undefined) {
      const enqueued = await enqueueStep(client, step, { ...request, args: inputs[0].args }, order, leavesInput);
      releaseHost();
      if (warning !== undefined && enqueued.handle.job?.state !== 'completed') printNotice(`warning: ${warning}`);
      return awaitStep(client, step, enqueued, { task, json });
    }
    const send = async (submit: Submit): Promise<Sent & { readonly interrupt: AbortSignal }> => {
      if (options.follow === true) requireOutput(client);
      // Without `--wait` or `--follow`, handle SIGTERM even during a system shutdown. The interrupt then cancels no
      // job, and lets the command report which lines it has submitted.
      const interrupt = interruptSignal({ abortsAtShutdown: !wait && options.follow !== true });
      // Drop the label `named` from a name that holds a part of a line, so that the name stays on this host.
      const labelsFor = (input: Input): JobLabels =>
        input.name === undefined
          ? { name: request.name ?? jobName(defaultJobName(task, input, isSent === true)) }
          : { name: jobName(input.name), named: undefined };
      const spool = new OutcomeSpool(client);
      const spooled = (handle: JobHandle): JobHandle => {
        if (inputs.length === 1 || options.follow === true) return handle;
        const held = spool.hold(handle);
        if (!wait) held.outcome.then(releaseOutcome, () => undefined);
        return held;
      };
      const enqueue = (input: Input): Promise<JobHandle> =>
        submit(
          (id) =>
            enqueueJob(client, { ...request, args: input.args, ...labelsFor(input), ...(id !== undefined && { id }) }),
          undefined,
          input.own,
        ).then(spooled);
      const sent = enqueueAll(enqueue, inputs, interrupt);
      await untilEnd(sent, interrupt);
      if ((await untilEnd(sent, undefined, INTERRUPTED_REPLY_MS)) === undefined) await client.close();
      return { ...(await sent), interrupt };
    };
    const { jobs, failure, interrupt } = await withOrder(client, order, send, leavesInput);
    releaseHost();
    if (jobs.length === 0) throw failure;
    if (warning !== undefined)
      printNotice(`warning: ${warning}\nIts jobs wait for one; "reelhost cancel ID" ends them.`);
    if (wholeOfQueue(options.queue ?? '') !== undefined) printNotice(PART_WARNING);
    await printPauseNotices(client, request);
    if (jobs.length < inputs.length) printNotice(describeRest(inputs, jobs));
    if (options.follow === true && jobs[0] !== undefined) return followSubmitted(client, jobs[0].handle, interrupt);
    if (wait && failure === undefined)
      return follow(client, jobs, { asRecords: json || isBatch, interrupt, cancels: true });
    if (wait)
      printNotice('The submitted jobs go on, but this command does not wait for them; "reelhost wait ID" does.');
    // Print the ids only after all jobs are sent, because a reader that leaves early, such as `head`, ends this
    // process.
    for (const { handle, line } of jobs) {
      if (json)
        printJson(
          {
            schema: 'reelhost.submit/1',
            id: handle.jobId,
            task,
            /** The job's line number in the file of `--jsonl` or `--batch`. */
            line,
          },
          true,
        );
      else print(handle.jobId);
    }
    if (failure !== undefined) throw failure;
    return jobs.length < inputs.length ? INTERRUPTED : ExitCode.done;
  });
}

/**
 * Enqueues the jobs until an interrupt or the first failure. A line that is rejected as too large does not stop the
 * later lines.
 */
async function enqueueAll(
  enqueue: (input: Input) => Promise<JobHandle>,
  inputs: readonly Input[],
  interrupt: AbortSignal,
): Promise<Sent> {
  const jobs: FollowedJob[] = [];
  let failure: unknown;
  let tooLarge: unknown;
  for (let at = 0; at < inputs.length && failure === undefined && !interrupt.aborted; at += AT_ONCE) {
    const sent = inputs
      .slice(at, at + AT_ONCE)
      .map(async (input) => ({ handle: await enqueue(input), line: input.line, lineText: input.lineText }));
    for (const [index, reply] of (await Promise.allSettled(sent)).entries()) {
      const line = inputs[at + index]?.line;
      if (reply.status === 'fulfilled') jobs.push(reply.value);
      else if (line !== undefined && isTooLarge(reply.reason))
        tooLarge ??= usage(`line ${line}: ${reply.reason.message}`);
      else {
        failure ??= asCommandError(reply.reason);
        if (line !== undefined && reply.reason instanceof UnconfirmedJob)
          printNotice(`line ${line}: job ${reply.reason.jobId} was sent and may exist`);
      }
    }
  }
  return { jobs, failure: failure ?? tooLarge };
}

function isTooLarge(error: unknown): error is BrokerError {
  return error instanceof BrokerError && (error.code === 'frame_too_large' || error.details.reason === 'args_bytes');
}

/** Lists the lines whose jobs were not confirmed, so that the user knows where to resume. */
function describeRest(inputs: readonly Input[], jobs: readonly FollowedJob[]): string {
  const accepted = new Set(jobs.map(({ line }) => line));
  const last = jobs.at(-1)?.line ?? 0;
  const left = inputs.map(({ line = 0 }) => line).filter((line) => !accepted.has(line));
  const gaps = left.filter((line) => line < last).map((line) => `line ${line}`);
  const tail = gaps.length < left.length ? [`all from line ${left[gaps.length]} on`] : [];
  return `${jobs.length} of ${inputs.length} jobs were submitted; not confirmed: ${[...gaps, ...tail].join(', ')}`;
}

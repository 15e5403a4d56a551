/** Implements `reelhost submit --step`, which submits a job or finds the recorded one, and exits with its outcome. */
import { createHash, type Hash, randomBytes } from 'node:crypto';
import { constants } from 'node:os';
import { isCommandTask } from '@reelhost/daemon/commands/command-order';
import type { BrokerClient, EnqueueRequest, OutcomeError } from '@reelhost/sdk';
import { INTERRUPTED } from '../client/progress/job-progress.js';
import { awaitOwnJob, endWithFailure, enqueueOwnJob, type OwnJob } from '../client/steps/own-job.js';
import { asStepError, deliverResult, type Step, stepTerms } from '../client/steps/step-request.js';
import { executorWarnings } from '../client/steps/step-warnings.js';
import { fieldsOf, numberOf, textOf } from '../core/json-fields.js';
import { ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import { endOf, printResult } from '../wait/job-end.js';
import { readRunFacts } from '../wait/run-facts.js';
import { namesOf } from './job-variables.js';
import { type Input, type Order, withOrder } from './order-writer.js';
import { StepOutput } from './step-output.js';

/** @throws CommandError, BrokerError */
export async function enqueueStep(
  client: BrokerClient,
  step: Step,
  request: EnqueueRequest & Pick<Input, 'args'>,
  order: Order | undefined,
  leavesInput: boolean,
): Promise<OwnJob> {
  const input = createHash('sha256');
  const hashed = order?.stdin === undefined ? order : { ...order, stdin: hashing(order.stdin, input) };
  const enqueue = (id = randomBytes(16).toString('hex'), discardOrder?: () => void): Promise<OwnJob> => {
    const { argv, mergeOutput } = order?.command ?? {};
    const { named = {}, templates = {} } = order?.environment ?? {};
    const variables = Object.entries({ ...named, ...templates }).sort(([a], [b]) => (a < b ? -1 : 1));
    const work = [argv, mergeOutput, process.cwd(), variables, input.digest('hex')];
    return enqueueOwnJob(client, { ...request, ...stepTerms(step, work), id }, discardOrder);
  };
  try {
    return await withOrder(client, hashed, (submit) => submit(enqueue), leavesInput);
  } catch (error) {
    const given = { variables: order ? namesOf(order.environment) : [], hasStdin: order?.stdin !== undefined };
    const work = { ...order?.command, ...given, task: request.task, args: request.args.value(), cwd: process.cwd() };
    throw await asStepError(client, step, work, error);
  }
}

async function* hashing(chunks: AsyncIterable<Buffer>, hash: Hash): AsyncGenerator<Buffer> {
  for await (const chunk of chunks) {
    hash.update(chunk);
    yield chunk;
  }
}

/**
 * Waits for the step to end, and prints its output or result.
 * @returns a command's own exit code, or 0 or 1 for a task; outside a job, 130 after Ctrl-C
 * @throws CommandError
 */
export async function awaitStep(
  client: BrokerClient,
  step: Step,
  job: OwnJob,
  { task, json }: { readonly task: string; readonly json: boolean },
): Promise<number> {
  const isCommand = isCommandTask(task);
  const { handle, isRecorded = false } = job;
  const output = isCommand && !json ? new StepOutput(client, step, handle, isRecorded) : undefined;
  const ended = Promise.all([handle.outcome, output?.copy()]);
  if (await awaitOwnJob(client, job, { ended })) return INTERRUPTED;
  const [outcome] = await ended;
  const end = { ...endOf(handle.jobId, outcome), facts: json ? await readRunFacts(client, handle.jobId) : undefined };
  if (output === undefined) await deliverResult(client, step, handle.jobId, () => printResult(end, json));
  for (const warning of executorWarnings(client, new Map([[handle.jobId, `step "${step.name}"`]])))
    printNotice(warning);
  if (end.error === undefined) return ExitCode.done;
  output?.endLine();
  return endWithFailure(step, job, end.error, isCommand ? exitCodeOf(end.error) : null);
}

/** Returns a failed command's exit code as a shell reports it, so a signal gives 128 plus its number. */
function exitCodeOf({ details }: OutcomeError): number | null {
  const { exitCode, signal } = fieldsOf(details);
  const number: number | undefined = constants.signals[textOf(signal) as NodeJS.Signals];
  return number === undefined ? numberOf(exitCode) : 128 + number;
}

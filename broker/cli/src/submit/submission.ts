/** Turns the words and flags of `submit` into jobs. Mistakes that need no host are rejected before a host starts. */
import { isStdinPath } from '@reelhost/daemon/commands/unread-input';
import { CUDA_VARIABLES, isSetByHost } from '@reelhost/daemon/gpus/cuda-variables';
import { TWO_INPUTS } from '@reelhost/daemon/tasks/job-placeholders';
import { type BrokerClient, raw } from '@reelhost/sdk';
import { inspect, requireStateDir } from '../client/connect/connection.js';
import { stepOf } from '../client/steps/step-request.js';
import { requireUtf8Arguments } from '../config/utf8-names.js';
import { usage } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import { countJobs, parseArgumentLines, readInput } from './arguments.js';
import { commandBatch } from './command-batch.js';
import { type CommandFlags, commandOrder, refuseOutputs, serveCommands } from './command-job.js';
import { mapLines } from './command-list.js';
import { filledName, withLineNames } from './default-job-name.js';
import { refuseDescriptors, refuseDescriptorsIn } from './descriptor-paths.js';
import { hasWaitingInput, stdinFrom, stepStdinFrom } from './job-stdin.js';
import {
  carriedValues,
  type EnvFlags,
  namesOf,
  ownValues,
  readEnvFlags,
  requireAllowed,
  warnOfOtherValues,
} from './job-variables.js';
import { ownLogWarnings } from './log-in-inputs.js';
import { readBatchOperands, readOperands } from './operands.js';
import { type Input, type Order, openOrders, ownsHost } from './order-writer.js';
import { lookUpTask, requireArguments, type TaskFacts } from './task-host.js';
import { meansTask, refuseCommandAsTask, withCommandHint } from './task-or-command.js';
import { warnOfUnappliedEdits } from './unapplied-edits.js';
import { checkUnusedKeys } from './unused-keys.js';

export interface SubmissionFlags extends CommandFlags {
  readonly jsonl?: string;
  readonly batch?: string;
  readonly name?: string | undefined;
  readonly env?: readonly string[];
  readonly stdin?: string;
}

export interface Submission {
  readonly task: string;
  readonly inputs: readonly Input[];
  /** The data that each job gets through private files, and not through the journal. */
  readonly order: Order | undefined;
  /** Whether input waits for this command, and the jobs do not get it. */
  readonly leavesInput: boolean;
  readonly demands?: TaskFacts['demands'];
  readonly isSent?: TaskFacts['isSent'];
  /** The warning to print if no executor serves the task now. */
  readonly warning?: string | undefined;
}

type OpenHost = () => Promise<BrokerClient>;

/**
 * The default of the broker's `max_live_jobs`. If a batch has more lines than this, the broker is asked for its actual
 * limit before the lines are parsed.
 */
const USUAL_LIVE_JOBS = 200_000;

/** Returns the jobs to submit, or undefined for a batch without lines. @throws CommandError */
export async function readSubmission(
  words: readonly string[],
  isAfterSeparator: boolean,
  flags: SubmissionFlags,
  openHost: OpenHost,
): Promise<Submission | undefined> {
  requireUtf8Arguments();
  const env = readEnvFlags(flags.env);
  const step = stepOf(flags);
  const stdin =
    flags.stdin === undefined ? undefined : step ? stepStdinFrom(flags.stdin, step) : stdinFrom(flags.stdin);
  if (flags.batch === '-' && flags.stdin === '-') throw usage('standard input can hold --batch or --stdin, not both');
  const source = flags.batch ?? flags.jsonl ?? '';
  // Ask as late as possible, which gives the writer of a pipe the most time.
  const leavesInput = (): boolean =>
    stdin === undefined && source !== '-' && !isStdinPath(source) && hasWaitingInput(step);
  if (flags.batch !== undefined && (words.length === 0 || isAfterSeparator)) {
    const { inputs, environment } = commandBatch(await readBatch(flags.batch, openHost), words, env, flags);
    if (inputs.length === 0) return undefined;
    const task = await serveCommands(await openHost(), flags);
    return { task, inputs, order: { environment, stdin }, leavesInput: leavesInput() };
  }
  const isBatch = flags.jsonl !== undefined;
  const isStep = flags.step !== undefined;
  // After `--`, a step is always a command, because it must mean the same in each attempt, whichever programs and tasks
  // exist by then.
  if (isAfterSeparator && (isStep || !(await meansTask(words, env, flags, openHost)))) {
    if (isBatch)
      throw usage('--jsonl fills the placeholders of a [[task]], and a command has none; for commands, use --batch');
    const order = { ...commandOrder(words, env, flags), stdin };
    const task = await serveCommands(await openHost(), flags);
    const submission = { task, inputs: [{ args: raw('{}') }], order, leavesInput: leavesInput() };
    const input = stdin === undefined && words.find(isStdinPath);
    if (input && submission.leavesInput)
      throw usage(`${input} would be empty for the job; to copy yours, add --stdin -, or else add </dev/null`);
    if (input) printNotice(`warning: ${input} is empty for the job; to copy yours, add: --stdin -`);
    return submission;
  }
  refuseOutputs(flags);
  if (flags.mergeOutput === true) throw usage('--merge-output is only for a command, which goes after "--"');
  const [task = '', ...operands] = words;
  if (/^\{|^$/.test(task)) throw usage('name the task first: reelhost submit TASK [JSON]');
  if (flags.stdin === '-' && (flags.jsonl ?? operands[0]) === '-')
    throw usage('standard input can hold the arguments or --stdin, not both');
  if (isBatch && operands.length > 0) throw usage('give the arguments after the task or with --jsonl, not both');
  const batch = flags.jsonl === undefined ? undefined : parseArgumentLines(await readBatch(flags.jsonl, openHost));
  if (batch?.length === 0) return undefined;
  const jobsFor = await readJobs(task, operands, flags, openHost);
  if (jobsFor === undefined) return undefined;
  const client = await openHost();
  const found = await lookUpTask(client, task, !isStep);
  await refuseCommandAsTask(client, words, found, 'submit', isBatch);
  // Warn before checking the arguments, because an edit that the host has not loaded may be why they are rejected.
  await warnOfUnappliedEdits(found);
  const facts = found.isNamed
    ? found
    : { ...found, warning: withCommandHint(found.warning ?? '', words, isAfterSeparator, env) };
  const inputs: readonly Input[] =
    batch === undefined ? jobsFor(facts) : withLineNames(task, batch, flags.name, facts.isSent === true);
  checkUnusedKeys(task, facts, batch ?? inputs.slice(0, 1).map(({ args }) => ({ args })));
  for (const { args, line } of inputs) requireArguments(task, facts, args, line ? `line ${line}: ` : '');
  for (const { args } of inputs) refuseDescriptorsIn(args.text);
  refuseDescriptors(Object.values(env.templates));
  if (facts.sentPaths !== undefined)
    for (const warning of ownLogWarnings(facts.sentPaths, inputs)) printNotice(warning);
  const takesInput = facts.takesOrders && facts.hasStdin !== true && operands[0] !== '-';
  return {
    task,
    inputs,
    order: taskOrder(requireStateDir(client), task, facts, env, stdin, isStep),
    leavesInput: takesInput && leavesInput(),
    warning: isStep && !facts.isUnknown ? undefined : facts.warning,
    demands: facts.demands,
    isSent: facts.isSent,
  };
}

/**
 * Returns a function that builds a task's jobs: one, or one for each line of `batch`. Returns undefined if the batch
 * has no lines.
 */
async function readJobs(
  task: string,
  operands: readonly string[],
  { batch, name }: SubmissionFlags,
  openHost: OpenHost,
): Promise<((facts: TaskFacts) => Input[]) | undefined> {
  if (batch === undefined) {
    const argsFor = await readOperands(task, operands);
    return (facts) => [{ args: argsFor(facts) }];
  }
  const fillerFor = readBatchOperands(task, operands);
  const lines = await readBatch(batch, openHost);
  if (countJobs(lines) === 0) return undefined;
  return (facts) => {
    const fill = fillerFor(facts);
    return mapLines(lines, (lineText, line) => ({
      args: fill(lineText),
      line,
      lineText,
      name: filledName(name, lineText),
    }));
  };
}

async function readBatch(file: string, openHost: OpenHost): Promise<string> {
  const text = await readInput(file);
  const jobs = countJobs(text);
  if (jobs > USUAL_LIVE_JOBS) {
    const limit = Number((await inspect(await openHost(), 'stats')).data.limits['max_live_jobs']);
    if (jobs > limit)
      throw usage(`the input has ${jobs} lines, but at most ${limit} jobs can wait; split it. No job was submitted.`);
  }
  return text;
}

/** Builds the order for a task's jobs. Returns undefined if they carry neither variables nor standard input. */
function taskOrder(
  stateDir: string,
  task: string,
  facts: TaskFacts,
  env: EnvFlags,
  stdin: Order['stdin'],
  isStep: boolean,
): Order | undefined {
  const given = namesOf(env);
  if (stdin !== undefined && facts.hasStdin === true) throw usage(`${task}: ${TWO_INPUTS}`);
  if (given.length > 0 || stdin !== undefined) {
    if (facts.isSent) throw usage(`${task} runs on other hosts, which take no --env or --stdin`);
    if (!facts.takesOrders) throw usage(facts.warning ?? `--env and --stdin need a [[task]]; ${task} is not one`);
    openOrders(stateDir);
    requireAllowed(task, given, facts);
  }
  // A step sees the cards that the host has shown to its script, unless it gets cards of its own.
  const ofScript = isStep && isSetByHost(process.env) ? ownValues(CUDA_VARIABLES) : {};
  const passed = facts.takesOrders && ownsHost(stateDir) ? { ...carriedValues(facts), ...ofScript } : {};
  const inherited = Object.fromEntries(Object.entries(passed).filter(([name]) => !given.includes(name)));
  const brought = [...given, ...Object.keys(inherited)];
  warnOfOtherValues(facts, brought);
  return brought.length === 0 && stdin === undefined ? undefined : { environment: { ...env, inherited }, stdin };
}

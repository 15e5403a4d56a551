/** Runs a program as a task. A job ends only when the program and everything that it started are gone. */

import { basename } from 'node:path';
import { watchChanges } from '@reelhost/daemon/fs/program-output';
import { argumentAttributes } from '@reelhost/daemon/tasks/command-task';
import { WATCHED_NAMES } from '@reelhost/daemon/tasks/inline-scripts';
import {
  type JsonObject,
  type ProgressReport,
  redactLine,
  type TaskContext,
  type TaskDefinition,
  TaskError,
} from '@reelhost/sdk';
import { interruptIfStopping } from '@reelhost/sdk/internal';
import type { ProgramLimits } from '@reelhost/session-ops/process/resource-watch';
import { ScriptPool } from '@reelhost/session-ops/process/script-pool';
import { slashAdvice } from '../files/job-files.js';
import { outNameOf } from '../files/out-name.js';
import { Capture } from '../program/capture.js';
import { keepWarnings } from '../program/job-warnings.js';
import { type CommandTemplate, type Launch, launchOf } from '../program/launch.js';
import { flushRun } from '../program/output-flush.js';
import { runProgram } from '../program/program-run.js';
import { NO_DIRECTORY } from '../program/start-command.js';
import { UNREADABLE, UNREADABLE_ADVICE } from '../program/stdin.js';
import type { JobSandbox } from '../sandbox/job-sandbox.js';
import { runLimited, type TaskHost } from './limited-run.js';
import { keepingResults } from './watched-run.js';

export interface CommandTask extends CommandTemplate {
  readonly maxTimeoutMs: number | undefined;
  readonly maxStdoutBytes: number;
  readonly idempotent: boolean;
  /** The program's memory and process limits. They are always set for a task with a sandbox. */
  readonly limits: ProgramLimits | undefined;
}

interface JobRun {
  readonly task: CommandTask;
  readonly host: TaskHost;
  readonly scripts: ScriptPool;
  readonly capture: Capture;
  readonly launch: Launch;
}

/**
 * The maximum number of times that a job's sandbox is built. A build is repeated if a file was replaced just before it
 * could be mounted, for example by another job that writes to the same folder.
 */
const MAX_SANDBOX_BUILDS = 20;

const START_PROBLEMS: Readonly<Record<string, string>> = {
  ENOENT: 'it or its interpreter was not found; install it, or put its full path in the command',
  EACCES: 'permission denied; make it executable',
  E2BIG: 'the arguments are too long; pass large values in a file',
};

export function commandTask(task: CommandTask, host: TaskHost): TaskDefinition {
  const declared = argumentAttributes(task);
  const { placeholders, inputs = [] } = declared;
  const scripts = new ScriptPool();
  return {
    idempotent: task.idempotent,
    maxTimeoutMs: task.maxTimeoutMs,
    attributes: {
      ...declared,
      ...(task.sandbox !== undefined && { isSandboxed: true }),
      keepsResults: true,
    },
    handler(args, job) {
      // Reject a job that arrives in a session, so that no remote server can run this task by its name. Only a ReelBolt
      // gateway can choose a task key, and its work always has a session.
      if (job.sessionId !== undefined) {
        throw new TaskError('unsupported_op', 'a command task does not run in a session', { final: true });
      }
      const unused = Object.keys(args).filter((name) => ![...placeholders, ...inputs, WATCHED_NAMES].includes(name));
      if (unused.length > 0) job.log.info(`the command has no placeholder for: ${unused.join(', ')}`);
      return runJob(task, host, scripts, job).catch(async (error: unknown) => {
        // If a shutdown has killed a helper process that prepares the run, report an interruption instead of a failure.
        if (host.isShuttingDown()) await interruptIfStopping(job.signal);
        throw error;
      });
    },
  };
}

async function runJob(
  task: CommandTask,
  host: TaskHost,
  scripts: ScriptPool,
  given: TaskContext,
  builds = 1,
): Promise<JsonObject> {
  const capture = new Capture(task.maxStdoutBytes, given);
  const { job } = capture;
  const launch = await launchOf(task, host.env, job);
  const run = { task, host, scripts, capture, launch };
  if (task.sandbox === undefined) return keepingResults(job, scripts.run, () => runLaunched(run, undefined));
  // Import the sandbox only when needed, because each job forks this process, and a fork is slower the more memory the
  // process has.
  const { JobSandbox } = await import('../sandbox/job-sandbox.js');
  const limits = task.limits ?? host.resources.bounds;
  const confined = { ...task, sandbox: task.sandbox };
  const sandbox = await JobSandbox.build({ task: confined, limits, launch, job, host, run: scripts.run });
  if (sandbox === undefined) throw startError(launch, NO_DIRECTORY);
  try {
    return await runLaunched({ ...run, task: { ...task, limits } }, sandbox);
  } catch (error) {
    if (job.signal.aborted || builds === MAX_SANDBOX_BUILDS || !(await sandbox.isOutdated())) throw error;
  } finally {
    await sandbox.close();
  }
  return runJob(task, host, scripts, given, builds + 1);
}

async function runLaunched(run: JobRun, sandbox: JobSandbox | undefined): Promise<JsonObject> {
  const { task, host, scripts, capture, launch } = run;
  const { job } = capture;
  const name = basename(launch.program);
  let isHeld = false;
  const progress = (report: ProgressReport): void => {
    isHeld = report.held === true;
    job.progress(report);
  };
  const isChanged = watchChanges();
  const readers = {
    onStdout: (chunk: Buffer): void => capture.stdout(chunk),
    onStderr(chunk: Buffer): void {
      if (launch.mergeOutput === true) capture.merged(chunk);
      else capture.stderr(chunk);
      // Report no progress while the job is suspended, because output that was still in the pipe would restart the
      // job's timeout.
      if (!isHeld) progress(progressOf(name, capture.latestLine));
    },
  };
  const { limits } = task;
  const running =
    limits === undefined
      ? runProgram(host, job, progress, launch, readers)
      : runLimited(host, job, progress, launch, readers, { limits, sandbox });
  const outcome = await running.finally(() => capture.end());
  if (outcome.kind === 'not_started') throw startError(launch, outcome.code);
  // Treat a stopped program as stopped whatever its exit code, because it may answer SIGTERM with 0 although its work
  // is incomplete.
  if (outcome.stopped !== null) throw job.signal.reason;
  const { exitCode, signal } = outcome;
  if (exitCode === 0) {
    await capture.flush();
    if (sandbox === undefined) await flushRun({ ...launch, isChanged }, job, scripts);
    const losses = sandbox === undefined ? [] : await deliver(sandbox, run);
    const warnings = [...outcome.warnings, ...losses];
    return { exitCode, ...capture.result(), ...(warnings.length > 0 && { warnings }) };
  }
  const why = signal === 'SIGKILL' ? ', perhaps because memory ran out' : '';
  const how = signal === null ? `exited with code ${exitCode}` : `was killed by ${signal}${why}`;
  const { latestLine } = capture;
  await capture.flush(true);
  const tails = capture.tails();
  const hint = await sandbox?.hintFor([...launch.argv, tails['stdout'], tails['stderr']].join('\n'));
  // Log the hint about hidden paths as info, so that only the host's log gets it. A warning would also reach the job's
  // output and its sender.
  if (hint !== undefined) job.log.info(hint);
  const where = sandbox === undefined ? '' : ` (${sandbox.describe(String(tails['stderr']))})`;
  const advice = await slashAdvice(launch.files.out?.path, job.signal);
  const ofInput = launch.stdin === UNREADABLE ? UNREADABLE_ADVICE : '';
  throw new TaskError(
    'command_failed',
    `${name} ${how}${latestLine === '' ? '' : `: ${latestLine}`}${where}${advice}${ofInput}`,
    {
      details: { exitCode, ...(signal !== null && { signal }), ...tails },
    },
  );
}

/**
 * Delivers the sandbox's outputs.
 * @returns warnings, for example about files that were not kept
 * @throws TaskError
 */
async function deliver(sandbox: JobSandbox, { launch, capture: { job } }: JobRun): Promise<string[]> {
  const { checkLeftovers } = await import('../files/output-rule.js');
  // If the command has no `{out}`, take `out` from the job's arguments. The submitter expects a result there, so
  // `checkLeftovers` must fail the job if the program has left its result elsewhere.
  const given: unknown = launch.files.out?.path ?? JSON.parse(job.rawArgs).out;
  const out = typeof given === 'string' ? outNameOf(given) : undefined;
  const { warnings, ...files } = await sandbox.deliver();
  const losses = [...checkLeftovers({ out, ...files }, 'sandbox'), ...warnings];
  for (const loss of losses) job.log.warn(loss);
  keepWarnings(job, losses);
  return losses;
}

function startError({ program, cwd }: Launch, code: string): TaskError {
  const message =
    code === NO_DIRECTORY
      ? `${basename(program)} cannot start: its working directory ${cwd} is not accessible`
      : `${program} cannot start: ${START_PROBLEMS[code] ?? code}`;
  return new TaskError('command_failed', message, { details: { notStarted: true } });
}

function progressOf(stage: string, line: string): ProgressReport {
  const percent = Number(/(?<![\d.])(\d{1,3}(?:\.\d{1,6})?) ?%/.exec(line)?.[1]);
  return { stage, detail: redactLine(line).slice(0, 200), ...(percent <= 100 && { percent }) };
}

/** A program as a task. A job ends only when the program and everything that it started are gone. */

import { basename } from 'node:path';
import { jobPlaceholdersOf, placeholdersOf } from '@reelhost/daemon/command-task';
import { demandsOf, watchChanges } from '@reelhost/daemon/internal';
import {
  type JsonObject,
  type ProgressReport,
  redactLine,
  type TaskContext,
  type TaskDefinition,
  TaskError,
} from '@reelhost/sdk';
import { Capture } from './capture.js';
import { type CommandTemplate, launchOf } from './launch.js';
import { flushRun } from './output-flush.js';
import { type CommandHost, runProgram } from './program-run.js';
import { ScriptPool } from './script-pool.js';
import { NO_DIRECTORY } from './start-command.js';

export interface CommandTask extends CommandTemplate {
  readonly maxTimeoutMs: number | undefined;
  readonly maxStdoutBytes: number;
  readonly idempotent: boolean;
}

const START_PROBLEMS: Readonly<Record<string, string>> = {
  ENOENT: 'it or its interpreter was not found; install it, or put its full path in the command',
  EACCES: 'permission denied; make it executable',
  E2BIG: 'the arguments are too long; pass large values in a file',
};

export function commandTask(task: CommandTask, host: CommandHost): TaskDefinition {
  const placeholders = placeholdersOf(task.templates);
  const ofJob = jobPlaceholdersOf([...task.templates, ...(task.outputs ?? []), ...Object.values(task.variables)]);
  const demands = (ofJob.length > 0 || task.stdin !== undefined) && { demands: demandsOf(ofJob, task.stdin) };
  const scripts = new ScriptPool();
  return {
    idempotent: task.idempotent,
    maxTimeoutMs: task.maxTimeoutMs,
    attributes: {
      placeholders,
      required: placeholders.filter((name) => !Object.hasOwn(task.defaults, name)),
      ...demands,
      ...(task.stdin !== undefined && { hasStdin: true }),
    },
    handler(args, job) {
      // Only a ReelBolt gateway has a say in task keys, and its work always arrives in a session.
      if (job.sessionId !== undefined) {
        throw new TaskError('unsupported_op', 'a command task does not run in a session', { final: true });
      }
      const unused = Object.keys(args).filter((name) => !placeholders.includes(name));
      if (unused.length > 0) job.log.info(`the command has no placeholder for: ${unused.join(', ')}`);
      return runJob(task, host, scripts, job);
    },
  };
}

async function runJob(
  task: CommandTask,
  host: CommandHost,
  scripts: ScriptPool,
  given: TaskContext,
): Promise<JsonObject> {
  const capture = new Capture(task.maxStdoutBytes, given);
  const { job } = capture;
  const launch = await launchOf(task, host.env, job);
  const name = basename(launch.program);
  let isHeld = false;
  const progress = (report: ProgressReport): void => {
    isHeld = report.held === true;
    job.progress(report);
  };
  const isChanged = watchChanges();
  const outcome = await runProgram(host, job, progress, launch, {
    onStdout: (chunk) => capture.stdout(chunk),
    onStderr(chunk) {
      if (launch.mergeOutput === true) capture.merged(chunk);
      else capture.stderr(chunk);
      // Output that was still in the pipe must not restart the clock of a suspended job.
      if (!isHeld) progress(progressOf(name, capture.latestLine));
    },
  });
  capture.end();
  if (outcome.kind === 'not_started') {
    const unstarted = { details: { notStarted: true } };
    if (outcome.code === NO_DIRECTORY)
      throw new TaskError(
        'command_failed',
        `${name} cannot start: its working directory ${launch.cwd} is not accessible`,
        unstarted,
      );
    const problem = START_PROBLEMS[outcome.code] ?? outcome.code;
    throw new TaskError('command_failed', `${launch.program} cannot start: ${problem}`, unstarted);
  }
  // A program may answer SIGTERM with exit code 0, although its work is incomplete.
  if (outcome.stopped !== null) throw job.signal.reason;
  const { exitCode, signal, warnings } = outcome;
  if (exitCode === 0) {
    await capture.flush();
    await flushRun({ ...launch, isChanged }, job, scripts);
    return { exitCode, ...capture.result(), ...(warnings.length > 0 && { warnings }) };
  }
  const how = signal === null ? `exited with code ${exitCode}` : `was killed by ${signal}`;
  const { latestLine } = capture;
  throw new TaskError('command_failed', `${name} ${how}${latestLine === '' ? '' : `: ${latestLine}`}`, {
    details: { exitCode, ...(signal !== null && { signal }), ...capture.tails() },
  });
}

function progressOf(stage: string, line: string): ProgressReport {
  const percent = Number(/(?<![\d.])(\d{1,3}(?:\.\d{1,6})?) ?%/.exec(line)?.[1]);
  return { stage, detail: redactLine(line).slice(0, 200), ...(percent <= 100 && { percent }) };
}

/** Implements `reelhost jobs ID`, which shows everything about one job. */

import { LOCAL_RUN_TASK, readLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { commandLine } from '@reelhost/protocol/internal';
import { withBroker } from '../client/connect/broker-access.js';
import { outagesOf, outageText } from '../client/health/gateway-outages.js';
import { executorCrashes } from '../client/health/part-troubles.js';
import { lastExecutorLines } from '../client/jobs/executor-death.js';
import { hasEndedEarly, inBatches, type JobEntry, type OpEntry } from '../client/jobs/history.js';
import { continuationLines, describePauseLimits, limitedBy } from '../client/jobs/interruption-effects.js';
import { findJob, type IdFormat, isSingleJob, withoutDashes } from '../client/jobs/job-ids.js';
import { envNamesOf, jobName } from '../client/jobs/job-names.js';
import { queuedCommand } from '../client/jobs/queued-command.js';
import { stillStopping } from '../client/jobs/stopping-jobs.js';
import { readUniqueIds } from '../client/jobs/unique-ids.js';
import { readRemoteJobs } from '../client/state-dir/bridge-status.js';
import { LEVELS } from '../client/state-dir/log-line.js';
import { readStaleWarnings } from '../client/steps/step-replays.js';
import { describeStep, readSteps } from '../client/steps/steps.js';
import type { PathOptions } from '../config/paths.js';
import { fieldsOf, listOf, textOf } from '../core/json-fields.js';
import type { LoggedEvent } from '../core/log-format.js';
import { ExitCode } from '../exit-codes.js';
import { readJobRecord } from '../logs/job-log.js';
import { lastOutputRun, outputTails } from '../logs/job-output.js';
import { count, formatBytes, formatMoment } from '../terminal/amounts.js';
import { cut, TITLE_CHARS, table } from '../terminal/table.js';
import {
  type ColorFlag,
  type Colors,
  colorsFor,
  print,
  printJsonWithResult,
  printNotice,
} from '../terminal/terminal.js';
import { firstFailure, type JobDetails, readDetails } from './job-details.js';
import { noHostText, paint, stateText, stepText, tookText, withoutHost, withResult } from './job-text.js';
import { retryAdvice, stepAdvice } from './retry-advice.js';
import { stepLines, unsuccessfulStepNotes } from './step-table.js';

/** Without `--log`, these two constants limit the log lines and the length of a value that are shown. */
const LOG_LINES_SHOWN = 20;
const VALUE_CHARS_SHOWN = 1_000;
const MIB = 1_048_576;
const ORIGINS = { gateway: ', for the gateway', bencher: ', for Bencher', local: '' };

interface ShowOptions extends PathOptions {
  readonly log?: boolean;
  readonly json?: boolean;
  readonly color?: ColorFlag;
}

interface ShownOp extends OpEntry {
  /** The op's standard error. Only with `--log`. */
  readonly log?: string | null;
}

/** Prints the job whose id begins with `id`. */
export async function showJob(id: string, options: ShowOptions): Promise<number> {
  const isWhole = options.log === true;
  const found = await withBroker(options, async (client, host) => {
    const job = await findJob(client, id);
    const ofOps = await inBatches(isWhole || isSingleJob(job) ? job.ops : [], (op) => readDetails(client, op.id));
    const cause = ofOps[0] && (await firstFailure(client, job.id, ofOps[0]));
    const shown = (entry: JobEntry): JobEntry => (host.runs ? entry : withoutHost(entry));
    const steps = isSingleJob(job) ? await readSteps(client, job) : [];
    const warnings = steps.length === 0 ? [] : await readStaleWarnings(client, job.id, isWhole || options.json);
    const related = [...(ofOps[0]?.after ?? []), cause?.id ?? job.id].map((id) => ({ id }));
    const formatId = await readUniqueIds(client, options.json === true ? [] : [...related, job, ...steps]);
    const place = await describeStep(client, job, formatId);
    const failedOp = isSingleJob(job) ? undefined : job.ops.findLast(({ state }) => state === 'failed');
    const death = lastExecutorLines((failedOp ? await readDetails(client, failedOp.id) : ofOps[0])?.error);
    const isStopping = (await stillStopping(client, [job])).has(job.id);
    return {
      job: shown(job),
      ofOps,
      host,
      cause,
      steps: steps.map(shown),
      place,
      warnings,
      death,
      formatId,
      isStopping,
    };
  });
  const { job, ofOps, host, cause, steps, place, warnings, death, formatId } = found;
  const details = isSingleJob(job) && ofOps[0] ? withCommand(ofOps[0], host.stateDir, job.id) : undefined;
  const { lines, interruptions } = details
    ? await readJobRecord(host.stateDir, job.id)
    : { lines: [], interruptions: 0 };
  const output = details && outputTails(host.stateDir, job.id);
  const result: unknown = JSON.parse(details?.resultJson ?? 'null');
  const notices = listOf(fieldsOf(result)['notices'])
    .map(fieldsOf)
    .flatMap(({ code, message }) => (textOf(code) && textOf(message) ? [{ code, message }] : []));
  const waiting = job.ops.at(-1)?.waiting ?? null;
  if (options.json === true) {
    const ops: readonly ShownOp[] = isWhole
      ? job.ops.map((op, at) => ({ ...op, log: ofOps[at]?.stderr ?? null }))
      : job.ops;
    const own = details && { ...details, resultJson: undefined, stderr: undefined, logLines: lines };
    printJsonWithResult(
      {
        schema: 'reelhost.job/1',
        ...job,
        /** What the job waits for. Null unless it waits. */
        waiting,
        ...own,
        ops,
        /** What an encode has dropped or converted. */
        notices,
        steps,
        /** A warning for each step that was replayed after an earlier step had run again. */
        stepWarnings: warnings,
        ...(isWhole && {
          /** The end of each stream in its last run. */
          output,
        }),
      },
      details?.resultJson ?? 'null',
    );
    return ExitCode.done;
  }
  const colors = colorsFor(process.stdout, options.color);
  printHead(job, place, colors, formatId);
  if (found.isStopping) print('its program is still stopping');
  print(...(await deadlineLines(job, host.stateDir)));
  for (const note of [...warnings, ...unsuccessfulStepNotes(job, steps)]) print(note);
  if (waiting?.reason === 'executor') print(...executorCrashes(host.stateDir, job.task));
  for (const outage of outagesOf([job])) printNotice(outageText(outage));
  for (const { message } of notices) print(`note: ${message}`);
  if (details !== undefined)
    print('', ...factLines(withInterruptions(details, interruptions), job, host.stateDir, isWhole, colors, formatId));
  if (job.ops.length > 1) printOps(job, colors, formatId);
  if (steps.length > 0) print('', ...stepLines(job, steps, isWhole, colors, formatId));
  if (job.state === 'waiting' && !host.runs) print('', noHostText(options));

  const section = (title: string, text: string | null | undefined): void => {
    if (!text) return;
    const all = text
      .trimEnd()
      .replaceAll('\t', '    ')
      .split(/\r\n|[\r\n]/);
    const left = isWhole ? 0 : Math.max(0, all.length - LOG_LINES_SHOWN);
    print('', colors.bold(title));
    if (left > 0) print(colors.dim(`${count(left, 'earlier line')}: reelhost jobs ${formatId(job)} --log`));
    for (const line of all.slice(left)) print(line);
  };
  const traceback = textOf(details?.error?.['traceback'])?.trim();
  section(death === null ? 'traceback' : 'last lines of its executor', death ?? traceback);
  const stdout = output?.stdout ?? textOf(fieldsOf(result ?? details?.error?.['details'])['stdout']);
  const age =
    output && isOutputBeforeEdit(host.stateDir, job, details?.attempt) ? ', from before the command was edited' : '';
  if (isWhole || job.state !== 'done') section(`standard output${age}`, stdout);
  // Show the stored standard error only if the job has logged no lines of its own. The broker's log lines about
  // replayed steps do not count as the job's own.
  const hasOwnLines = lines.some((line) => line['replayed'] === undefined);
  if (!hasOwnLines) section(`standard error${age}`, output?.stderr);
  const iterations = job.from === 'bencher' ? listOf(fieldsOf(result)['iterations']).map(fieldsOf) : [];
  for (const [at, { stdout, stderr }] of iterations.entries()) {
    if (!isWhole && at < iterations.length - 1) continue;
    section(`iteration ${at + 1}, standard output`, textOf(stdout));
    section(`iteration ${at + 1}, standard error`, textOf(stderr));
  }
  const logged = lines.map(logLine).join('\n');
  // Without `--log`, remove the traceback that an SDK has logged. It has its own section above, and here it would push
  // the handler's own lines out of the few that are shown.
  section('log', traceback && !isWhole ? logged.replaceAll(`\n${traceback}`, '') : logged);
  for (const [at, op] of job.ops.entries()) {
    const stderr = ofOps[at]?.stderr;
    // Do not repeat standard error that is already shown, as when a command task has logged it.
    const isShown = hasOwnLines ? logged.includes(stderr?.trim().split('\n').at(-1) ?? '') : output?.stderr;
    if ((isWhole || job.state === 'failed') && !isShown) section(`log of ${op.op ?? 'the job'}`, stderr);
  }
  if (output !== undefined) print('', colors.dim(`Its whole output: reelhost follow ${formatId(job)}`));
  else if (isWhole && !stdout && lines.length + iterations.length === 0 && !ofOps.some((op) => op?.stderr))
    print('', 'this job has no log; for what an executor has printed: reelhost logs NAME');
  if (job.state !== 'failed') return ExitCode.done;
  if (details === undefined && !isWhole) print('', colors.dim(`Its log: reelhost jobs ${formatId(job)} --log`));
  if (details === undefined || cause === undefined || job.from !== 'local') return ExitCode.done;
  const hasSteps = steps.length > 0 || job.root !== undefined;
  const advice = hasSteps
    ? stepAdvice(job, details, formatId)
    : [retryAdvice(cause.id, cause.details, host.stateDir, formatId)];
  print('', ...advice.map((line) => colors.dim(line)));
  return ExitCode.done;
}

/** Adds the arguments of `run` or of a queued command, which are in the owner's files and not in the journal. */
function withCommand(details: JobDetails, stateDir: string, id: string): JobDetails {
  const queued = queuedCommand(stateDir, details.task, id, details.attempt);
  if (queued !== null) {
    const { argv, cwd, outputs, edited } = queued;
    const editedAfterAttempt = edited?.attempt || undefined;
    return { ...details, args: { argv }, command: commandLine(argv), editedAfterAttempt, cwd, outputs };
  }
  const order = details.task === LOCAL_RUN_TASK ? readLocalOrder(stateDir, id) : null;
  if (order === null) return details;
  const { argv, preset, cwd } = order;
  const args = preset ? { preset: preset.name, input: argv[argv.indexOf('-i') + 1], output: argv.at(-1) } : { argv };
  return { ...details, args, cwd };
}

function isOutputBeforeEdit(stateDir: string, { task, id }: JobEntry, attempt: number | undefined): boolean {
  const run = queuedCommand(stateDir, task, id, attempt)?.edited?.run;
  return run !== undefined && run === lastOutputRun(stateDir, id);
}

/**
 * Sets `interruptions` to the broker's count or the count in the host's log, whichever is larger. Either may be too
 * low: the broker omits orderly stops and resets its count when a step succeeds, and the log may have rotated.
 */
function withInterruptions(details: JobDetails, logged: number): JobDetails {
  return { ...details, interruptions: Math.max(details.interruptions, logged) };
}

function printHead(job: JobEntry, place: string | undefined, colors: Colors, formatId: IdFormat): void {
  const took = tookText(job);
  const began =
    job.startedAt &&
    `, began ${formatMoment(new Date(job.startedAt))}${took && `, ${job.state === 'running' ? 'running for' : 'took'} ${took}`}`;
  const last = job.ops.at(-1);
  const state =
    last?.state === job.state && !hasEndedEarly(job)
      ? stateText(last, formatId)
      : [job.state, job.reason].filter(Boolean).join(': ');
  print(`${colors.bold(cut(jobName(job), TITLE_CHARS))}${ORIGINS[job.from]}`, `job ${job.id}`);
  if (place !== undefined) print(cut(place, TITLE_CHARS));
  print(`submitted ${formatMoment(new Date(job.createdAt))}${began ?? ''}`);
  const step = stepText(job, formatId);
  // If a step is shown, omit the script's own progress or failure, which mostly repeats that step's last line.
  const course = step !== undefined && job.state !== 'waiting' ? '' : state.slice(job.state.length);
  print(`${paint(job.state, colors)(job.state)}${course}`);
  if (step !== undefined) print(step.replace(/\s+/g, ' '));
}

/** Describes how long a gateway's job can wait for the end of the pause. */
async function deadlineLines({ id, from }: JobEntry, stateDir: string): Promise<string[]> {
  if (from !== 'gateway') return [];
  const held = limitedBy(readGate(stateDir), await readRemoteJobs(stateDir));
  const job = held.find(({ jobId }) => withoutDashes(jobId) === withoutDashes(id));
  return job === undefined ? [] : [describePauseLimits(job), ...continuationLines(job)];
}

function factLines(
  job: JobDetails,
  { id, name, state }: JobEntry,
  stateDir: string,
  isWhole: boolean,
  colors: Colors,
  formatId: IdFormat,
): string[] {
  const { error, attempt, maxAttempts, interruptions } = job;
  const uses = Object.entries(job.uses).map(([name, amount]) => (amount === 1 ? name : `${name}=${amount}`));
  const interrupted = interruptions === 0 ? '' : `, interrupted ${count(interruptions, 'time')}`;
  // Omit the output streams, which are printed in sections of their own.
  const brief = (value: unknown): string =>
    JSON.stringify(value, (key, member: unknown) => (/^std(?:out|err|errTail)$/.test(key) ? undefined : member));
  const errorLabel = state === 'running' || state === 'waiting' ? 'last error' : 'error';
  const memory = job.peakMemoryBytes === null ? [] : [formatBytes(Math.ceil(job.peakMemoryBytes / MIB) * MIB)];
  const gpuMemory = job.peakGpuMemoryBytes === null ? [] : [`${formatBytes(job.peakGpuMemoryBytes)} of GPU memory`];
  const facts = {
    task: name !== undefined && !job.task.startsWith('reelhost.') && job.task,
    command: job.command,
    edited: job.editedAfterAttempt !== undefined && `after attempt ${job.editedAfterAttempt}`,
    arguments: job.command === undefined && JSON.stringify(job.args),
    folder: job.cwd,
    outputs: job.outputs && (commandLine(job.outputs) || 'none'),
    env: envNamesOf(stateDir, id).join(' '),
    queue: job.queue !== 'default' && job.queue,
    priority: job.priority !== 0 && String(job.priority),
    after: job.after.map((id) => formatId({ id })).join(' '),
    'run if': job.runIf !== 'success' && job.runIf,
    uses: [...(job.exclusive ? ['the whole host'] : []), ...uses].join(', '),
    holds: unitTexts(job.units).join('; '),
    used: [...memory, ...gpuMemory, ...unitTexts(job.usedUnits)].join(', '),
    attempts: `${attempt} of ${Math.max(attempt, maxAttempts)}${interrupted}`,
    executor: job.executor && executorText(job.executor),
    result: job.resultJson && (job.task.startsWith('reelhost.') ? brief(JSON.parse(job.resultJson)) : job.resultJson),
    [errorLabel]: error && `${error['type']}: ${String(error['message']).replaceAll('\n', ' ')}`,
    details: error?.['details'] !== undefined && brief(error['details']),
  };
  return Object.entries(facts).flatMap(([name, value]) =>
    value
      ? [`${colors.dim(name)}${' '.repeat(11 - name.length)}${isWhole ? value : cut(value, VALUE_CHARS_SHOWN)}`]
      : [],
  );
}

function executorText({ name, software, pid }: NonNullable<JobDetails['executor']>): string {
  return [name.replace(/^task:/, 'task '), software, pid !== null && `process ${pid}`].filter(Boolean).join(', ');
}

function unitTexts(units: JobDetails['units']): string[] {
  return Object.entries(units).map(([name, list]) => `${name} ${list.join(',')}`);
}

function printOps({ ops }: JobEntry, colors: Colors, formatId: IdFormat): void {
  const rows = ops.map((op) => [clockOf(op.createdAt), op.op ?? '?', tookText(op)]);
  const [head, ...lines] = table(['when', 'op', 'took'], rows);
  print(
    '',
    colors.dim(`${head}result`),
    ...ops.map((op, at) => withResult(lines[at] ?? '', op, stateText(op, formatId), colors)),
  );
}

function logLine(event: LoggedEvent): string {
  const level = event.level >= LEVELS.error ? 'error: ' : event.level >= LEVELS.warn ? 'warning: ' : '';
  return `${clockOf(String(event['time']))}  ${level}${event['msg']}`;
}

function clockOf(time: string): string {
  return new Date(time).toTimeString().slice(0, 8);
}

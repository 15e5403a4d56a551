/**
 * Implements `reelhost edit`, which corrects queued commands in the user's editor. No connection is open and no job is
 * held back while the editor runs. The edited file is removed only when all its changes are stored.
 */

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isCommandTask, readOrderedCommand, readOrderedEnvironment } from '@reelhost/daemon/commands/command-order';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { programProblem } from '@reelhost/daemon/platform/programs';
import { shellWord } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { withBroker } from '../client/connect/broker-access.js';
import { requireStateDir } from '../client/connect/connection.js';
import { entryOf, type JobEntry, type JobState } from '../client/jobs/history.js';
import { actionFilter, type FilterFlags, selectJobs } from '../client/jobs/job-filter.js';
import { findJobs, shortId } from '../client/jobs/job-ids.js';
import { requireQueues } from '../client/jobs/known-queues.js';
import { editedName, queuedCommand } from '../client/jobs/queued-command.js';
import { stepRefusal } from '../client/steps/steps.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { DEFAULT_PATH, placeholderWarnings } from '../submit/command-job.js';
import { ownsHost } from '../submit/order-writer.js';
import { withTaskHost } from '../submit/task-host.js';
import { count } from '../terminal/amounts.js';
import { print, printNotice } from '../terminal/terminal.js';
import { inDependencyOrder, readViews } from './dependency-order.js';
import { editText, readChanges } from './edit-file.js';
import { applyEdits, type Edit, type EditOutcome, hasEnded, type OpenedJob } from './edit-orders.js';

const EDITABLE: readonly JobState[] = ['waiting', 'failed', 'cancelled'];

/** The options of `edit`. */
export interface EditOptions extends PathOptions, FilterFlags {}

/** @throws CommandError usage if a named job cannot be edited, a line cannot be read or a change is refused */
export async function edit(ids: readonly string[], options: EditOptions): Promise<number> {
  const filter = actionFilter(ids, options, EDITABLE);
  const states = filter?.states ?? EDITABLE;
  const { stateDir, jobs, refused, others } = await withBroker(options, async (client, host) => {
    const stateDir = requireStateDir(client);
    if (!ownsHost(stateDir))
      throw new CommandError(ExitCode.usage, `only the host's owner can edit commands; ${stateDir} is not yours`);
    await requireQueues(client, host, filter?.queues);
    const found = filter
      ? (await selectJobs(client, { ...filter, states }, host.runs)).jobs
      : await findJobs(client, ids);
    const others = found.filter(({ task }) => !isCommandTask(task)).length;
    return { stateDir, others, ...(await openJobs(client, found, states)) };
  });
  if (filter === undefined && refused.length > 0) throw new CommandError(ExitCode.usage, refused.join('\n'));
  if (others > 0) printNotice(`left out: ${count(others, 'job')} of a task or of "run", which cannot be edited`);
  if (jobs.length === 0) {
    printNotice(`no ${states.join(' or ')} command to edit`);
    return ExitCode.done;
  }
  const editor = process.env['VISUAL'] || process.env['EDITOR'];
  if (!editor) throw new CommandError(ExitCode.usage, 'set VISUAL or EDITOR to your editor, as in: EDITOR=nano');
  const file = join(stateDir, 'edits', `${randomBytes(4).toString('hex')}.txt`);
  makePrivateFolder(dirname(file));
  writeWhole(file, editText(jobs));
  try {
    await runEditor(editor, file);
    // Deleting the file is like deleting all its lines.
    const text = existsSync(file) ? readFileSync(file) : Buffer.alloc(0);
    const edits = readChanges(text, jobs, (change) => missingProgram(stateDir, change));
    for (const warning of new Set(edits.flatMap(({ argv }) => placeholderWarnings(argv)))) printNotice(warning);
    await storeEdits(edits, options);
  } catch (error) {
    if (!(error instanceof CommandError) || !existsSync(file)) throw error;
    throw new CommandError(error.code, `${error.message}\nyour text is kept in ${shellWord(file)}`, { cause: error });
  }
  rmSync(file, { force: true });
  return ExitCode.done;
}

/**
 * Reads the commands of the jobs, oldest first, and says why the other jobs cannot be edited. It leaves out a job that
 * has left `states` since it was found, or `edit --waiting` would retry a job that has just failed.
 */
async function openJobs(
  client: BrokerClient,
  found: readonly JobEntry[],
  states: readonly JobState[],
): Promise<{ jobs: OpenedJob[]; refused: string[] }> {
  const views = await readViews(client, found);
  const jobs: OpenedJob[] = [];
  const refused: string[] = [];
  for (const job of inDependencyOrder(found.toReversed(), views)) {
    const view = views.get(job.id);
    const now = view && entryOf([view]);
    const command = queuedCommand(requireStateDir(client), job.task, job.id, view?.attempt);
    const why = now && command ? stateRefusal(now, states) : 'it is not a job of "submit -- COMMAND"';
    if (view && command && why === undefined) jobs.push({ id: job.id, argv: command.argv, view });
    else refused.push(`${shortId(job)} cannot be edited: ${stepRefusal(job, 'edit') ?? why}`);
  }
  return { jobs, refused };
}

function stateRefusal(job: JobEntry, states: readonly JobState[]): string | undefined {
  if (job.state === 'running') return `it is running; end it first: reelhost cancel ${shortId(job)}`;
  return states.includes(job.state) ? stepRefusal(job, 'edit') : `it is ${job.state}`;
}

/** Runs the editor through a shell, as git does, because the variable may hold arguments. @throws CommandError */
async function runEditor(editor: string, file: string): Promise<void> {
  // Ctrl-C belongs to the editor, which would lose its terminal if this process ended.
  const ignore = (): void => undefined;
  process.on('SIGINT', ignore);
  try {
    const [code, signal] = await once(
      spawn('/bin/sh', ['-c', `${editor} "$@"`, 'sh', file], { stdio: 'inherit' }),
      'exit',
    );
    if (code === 0) return;
    const how = code === null ? `was ended by ${signal}` : `exited with code ${code}`;
    throw new CommandError(ExitCode.unexpected, `the editor ${how}, so no job was changed`);
  } finally {
    process.off('SIGINT', ignore);
  }
}

/** Checks a new program as `submit` does, but in the job's own folder and with its PATH. A dependency may build it. */
function missingProgram(stateDir: string, { job, argv: [program = ''] }: Edit): string | null {
  if (program === job.argv[0] || job.view.after?.length) return null;
  const [command, env] = [readOrderedCommand(stateDir, job.id), readOrderedEnvironment(stateDir, job.id)];
  if (command === null || env === null) return null;
  const path = { ...env.inherited, ...env.named, ...env.templates }['PATH'];
  return programProblem(program, path ?? DEFAULT_PATH, command.cwd);
}

/** Changes the waiting jobs first, because a host that starts for the retries would run their old commands. */
async function storeEdits(edits: readonly Edit[], options: EditOptions): Promise<void> {
  if (edits.length === 0) return printNotice('no command was changed');
  const waiting = edits.filter(({ job }) => !hasEnded(job.view));
  const ended = edits.filter(({ job }) => hasEnded(job.view));
  const refused: string[] = [];
  if (waiting.length > 0) refused.push(...report(await withBroker(options, (client) => applyEdits(client, waiting))));
  if (ended.length > 0) {
    const host = { ...options, isBatch: ended.length > 1 };
    refused.push(...report(await withTaskHost(host, (client) => applyEdits(client, ended))));
  }
  if (refused.length > 0) throw new CommandError(ExitCode.usage, refused.join('\n'));
}

/** Prints the jobs that were edited. @returns a line for each of the others */
function report(outcomes: readonly EditOutcome[]): string[] {
  const refused: string[] = [];
  for (const { id, name, isChanged, refusal, revived, stepsNote } of outcomes) {
    const job = shortId({ id });
    const more = revived?.length ? `, with ${count(revived.length, 'job')} after it` : '';
    if (refusal === undefined) print(`${job} is changed${revived ? ` and queued again${more}` : ''}`);
    else refused.push(`${job} ${isChanged ? 'is changed, but cannot be retried' : 'is skipped'}: ${refusal}`);
    if (isChanged && name !== undefined) printNotice(`note: ${job} is now listed as ${shellWord(editedName(name))}`);
    if (stepsNote !== undefined) printNotice(`note: ${job} ${stepsNote}`);
  }
  return refused;
}

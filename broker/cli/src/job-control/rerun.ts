/**
 * Implements `reelhost rerun`, which submits a finished job again as a new one, whatever its outcome. A job's
 * environment and input are removed when it succeeds, so this shell must supply them. A value that it cannot supply is
 * an error, and is not left empty. Jobs that are rerun together depend on each other's new jobs.
 */

import { existsSync } from 'node:fs';
import {
  isCommandTask,
  type OrderedCommand,
  orderFile,
  readNextCommand,
  readOrderedEnvironment,
} from '@reelhost/daemon/commands/command-order';
import { hasUnreadInput } from '@reelhost/daemon/commands/unread-input';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run-task';
import { commandLine, labelsOf } from '@reelhost/protocol/internal';
import type { BrokerClient, EnqueueRequest, JobHandle } from '@reelhost/sdk';
import { interruptSignal } from '../client/caller/interrupt-signal.js';
import { withBroker } from '../client/connect/broker-access.js';
import { inspect, requireStateDir } from '../client/connect/connection.js';
import { inBatches, type JobEntry } from '../client/jobs/history.js';
import { isLocal } from '../client/jobs/job-filter.js';
import { findJobs, shortId } from '../client/jobs/job-ids.js';
import { timeoutOf } from '../client/jobs/job-options.js';
import { enqueueJob } from '../client/jobs/unconfirmed-job.js';
import { stepRefusal } from '../client/steps/steps.js';
import type { PathOptions } from '../config/paths.js';
import { CommandError, ExitCode, usage } from '../exit-codes.js';
import { type Command, newJobId, writeOrder } from '../run/submit.js';
import { commandEnvironment, serveCommands, whyNoProgram } from '../submit/command-job.js';
import { refuseDescriptors } from '../submit/descriptor-paths.js';
import { requireDemands } from '../submit/job-demands.js';
import { stdinFrom } from '../submit/job-stdin.js';
import { type EnvFlags, namesOf, readEnvFlags } from '../submit/job-variables.js';
import { type Order, openOrders, withOrder } from '../submit/order-writer.js';
import { lookUpTask, withTaskHost } from '../submit/task-host.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { follow } from '../wait/follow.js';
import { followSubmitted } from '../wait/follow-output.js';
import { OutcomeSpool } from '../wait/outcome-spool.js';
import { dependenciesFirst } from './dependency-order.js';
import { dependenciesOf } from './rerun-dependencies.js';
import { repeatEncode } from './rerun-encode.js';
import { type Repetition, repeatTask } from './rerun-task.js';

const SESSION_VARIABLE =
  /^(?:_|OLDPWD|SHLVL|STY|WINDOW(?:ID)?|COLORTERM|TERM|TMUX)$|^(?:TERM|TMUX|SSH|XDG_SESSION|VTE|VSCODE)_/;

const ENCODE: Repetition = { terms: { args: {} }, order: undefined, notes: [] };

/** The flags that replace settings of the old job. */
export interface RerunFlags {
  readonly env?: readonly string[];
  readonly stdin?: string;
  /** The new timeout in milliseconds, or `Infinity` for no limit. */
  readonly timeout?: number;
  readonly allowMissingEnv?: boolean;
}

/** The options of `rerun`. */
export interface RerunOptions extends PathOptions, RerunFlags {
  readonly wait?: boolean;
  readonly follow?: boolean;
  readonly json?: boolean;
}

interface Rerun {
  /** The request for the new job. Its `after` still names the old jobs. */
  readonly request: EnqueueRequest;
  readonly order: Order | undefined;
  /** Whether the job's submitter had input that it did not pass on. */
  readonly leavesInput: boolean;
  /** What an encode has in place of `order`. */
  readonly encode?: Command | undefined;
  /** Notes for the user about what differs from the first run. */
  readonly notes: readonly string[];
}

/**
 * Submits finished jobs again as new jobs, after validating all of them.
 * @returns 0, or with `--wait` or `--follow` the exit code of waiting for them
 */
export async function rerun(words: readonly string[], options: RerunOptions): Promise<number> {
  const { wait = false, json = false } = options;
  const jobs = await withBroker({ ...options, submits: true }, (client) => findJobs(client, words));
  if (jobs.length > 1 && (options.follow === true || options.stdin !== undefined))
    throw new CommandError(ExitCode.usage, '--follow and --stdin take one job');
  return withTaskHost({ ...options, isBatch: jobs.length > 1 }, async (client, releaseHost) => {
    const together = new Set(jobs.map(({ id }) => id));
    const plans = new Map(
      await inBatches(jobs, async (job) => [job.id, await planRerun(client, job, together, options)] as const),
    );
    for (const note of new Set([...plans.values()].flatMap(({ notes }) => notes))) printNotice(note);
    const spool = new OutcomeSpool(client);
    const newJobs = new Map<string, JobHandle>();
    const printIds = (): void => {
      for (const { id: rerunOf, task } of jobs) {
        const id = newJobs.get(rerunOf)?.jobId;
        if (id === undefined) continue;
        if (json)
          printJson(
            {
              schema: 'reelhost.submit/1',
              id,
              task,
              /** The id of the job that it repeats. */
              rerunOf,
            },
            true,
          );
        else print(id);
      }
    };
    try {
      for (const [id, plan] of dependenciesFirst(plans, ({ request }) => request.after ?? [])) {
        const handle = await submit(client, plan, newJobs);
        newJobs.set(id, jobs.length > 1 ? spool.hold(handle) : handle);
      }
    } catch (error) {
      printIds();
      throw error;
    }
    releaseHost();
    const handles = jobs.flatMap(({ id }) => newJobs.get(id) ?? []);
    if (options.follow === true && handles[0] !== undefined)
      return followSubmitted(client, handles[0], interruptSignal());
    const followed = handles.map((handle) => ({ handle }));
    if (wait)
      return follow(client, followed, {
        asRecords: json || jobs.length > 1,
        interrupt: interruptSignal(),
        cancels: true,
      });
    printIds();
    return ExitCode.done;
  });
}

async function submit(client: BrokerClient, plan: Rerun, newJobs: ReadonlyMap<string, JobHandle>): Promise<JobHandle> {
  const after = plan.request.after?.map((id) => newJobs.get(id)?.jobId ?? id);
  const request = { ...plan.request, ...(after && { after }) };
  if (plan.encode !== undefined) return enqueueJob(client, await writeOrder(client, plan.encode, newJobId(), request));
  const enqueue = (id?: string): Promise<JobHandle> => enqueueJob(client, { ...request, ...(id && { id }) });
  return withOrder(client, plan.order, (send) => send(enqueue), plan.leavesInput);
}

async function planRerun(
  client: BrokerClient,
  job: JobEntry,
  together: ReadonlySet<string>,
  flags: RerunFlags,
): Promise<Rerun> {
  try {
    const stateDir = requireStateDir(client);
    requireFinished(job);
    const { data: view } = await inspect(client, 'job', { id: job.id });
    const isCommand = isCommandTask(job.task);
    const hasChanges = (flags.env ?? flags.stdin) !== undefined;
    const encode = job.task === LOCAL_RUN_TASK ? repeatEncode(stateDir, job.id, hasChanges) : undefined;
    const facts = isCommand || encode ? undefined : await lookUpTask(client, job.task);
    const { after, isComplete, notes: ofDependencies } = await dependenciesOf(client, job, view, together);
    const { terms, order, notes } = isCommand
      ? repeatCommand(stateDir, job.id, view.attempt, flags)
      : encode
        ? ENCODE
        : await repeatTask(client, view, hasChanges);
    const request: EnqueueRequest = {
      ...terms,
      task: job.task,
      ...labelsOf(view),
      queue: view.queue,
      priority: view.priority,
      uses: view.uses as EnqueueRequest['uses'],
      exclusive: view.exclusive,
      timeoutMs: flags.timeout === undefined ? view.timeout_ms : timeoutOf(client, flags.timeout),
      ...(after.length > 0 && { after, runIf: view.run_if as EnqueueRequest['runIf'] }),
    };
    // If a dependency has been removed, validate the request as if it had none. With a shortened list, an `{after.…}`
    // placeholder could get the value of the wrong job.
    await requireDemands(
      client,
      { ...request, after: isComplete ? after : [] },
      facts?.demands,
      order?.environment.templates,
    );
    if (isCommand) await serveCommands(client, {});
    const warnings = facts?.warning === undefined ? [] : [`warning: ${facts.warning}`];
    const leavesInput = hasUnreadInput(job.id);
    return { request, order, leavesInput, encode, notes: [...ofDependencies, ...notes, ...warnings] };
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    throw new CommandError(error.code, `${shortId(job)} cannot run again: ${error.message}`, { cause: error });
  }
}

function requireFinished(job: JobEntry): void {
  if (!isLocal(job)) throw usage('only the server or program that sent it can do that');
  const ofStep = stepRefusal(job, 'rerun');
  if (ofStep !== undefined) throw usage(ofStep);
  if (job.endedAt === null) throw usage('it has not finished');
}

function repeatCommand(stateDir: string, id: string, attempt: number, flags: RerunFlags): Repetition {
  openOrders(stateDir);
  const command = readNextCommand(stateDir, id, attempt);
  if (command === null) throw usage('its command line is no longer kept');
  if (!existsSync(command.cwd)) throw usage(`its folder ${command.cwd} is gone`);
  // The new job has had no attempt, but it takes over a name that may describe the earlier command.
  const renewed = { ...command, edited: command.edited && { attempt: 0, run: undefined } };
  return { terms: { args: {}, retries: command.retries }, ...orderOf(stateDir, id, renewed, flags) };
}

function orderOf(
  stateDir: string,
  id: string,
  command: OrderedCommand,
  flags: RerunFlags,
): Omit<Rerun, 'request' | 'leavesInput'> {
  const changes = readEnvFlags(flags.env);
  refuseDescriptors(Object.values(changes.templates));
  const kept = readOrderedEnvironment(stateDir, id);
  const input = flags.stdin ?? (kept?.hasStdin === true ? orderFile(stateDir, id, 'stdin') : undefined);
  const stdin = input === undefined ? undefined : stdinFrom(input);
  if (kept !== null)
    return {
      order: { command, environment: { inherited: kept.inherited, ...changed(kept, changes) }, stdin },
      notes: [],
    };
  if (command.given === undefined) {
    const advice = `submit it again, with any that it needs: reelhost submit -- ${commandLine(command.argv)}`;
    throw usage(`a release before 0.4.0 did not record whether it had variables or input; ${advice}`);
  }
  const { flags: restored, notes } = restoredFlags(command.argv, command.given, namesOf(changes), flags);
  const env = changed(restored, changes);
  const [program = ''] = command.argv;
  const problem = program.includes('/') ? null : whyNoProgram(program, env);
  if (problem !== null) throw usage(`it gets this shell's environment, and ${problem}`);
  return { order: { command, environment: commandEnvironment(env, (text) => void notes.push(text)), stdin }, notes };
}

/**
 * Rebuilds the `--env` flags of a command that has succeeded, except for the names in `replaced`.
 *
 * It throws if this shell lacks a variable that the job inherited, because a script may read any of them. A missing
 * variable is tolerated with `--allow-missing-env`, or if it only describes the terminal or the login. One that the
 * command line refers to, as `$NAME`, is always required.
 */
function restoredFlags(
  argv: readonly string[],
  given: NonNullable<OrderedCommand['given']>,
  replaced: readonly string[],
  { stdin, allowMissingEnv }: RerunFlags,
): { readonly flags: EnvFlags; readonly notes: string[] } {
  const named = given.named.filter((name) => !replaced.includes(name));
  const templates = Object.entries(given.templates).filter(([name]) => !replaced.includes(name));
  const covered = new Set([...replaced, ...named, ...Object.keys(given.templates)]);
  const unset = given.inherited.filter((name) => process.env[name] === undefined && !covered.has(name));
  const read = new Set(Array.from(argv.join(' ').matchAll(/\$\{?(\w+)/g), ([, name]) => name));
  const lost = [
    ...unset.filter((name) => read.has(name)),
    ...named.filter((name) => process.env[name] === undefined),
    ...templates.filter(([, value]) => value === null).map(([name]) => name),
  ];
  const needed = [
    ...lost.map((name) => `--env ${name}=VALUE`),
    ...(given.hasStdin && stdin === undefined ? ['--stdin FILE'] : []),
  ];
  if (needed.length > 0) throw usage(`variables and input are not kept after a success; add: ${needed.join(' ')}`);
  const missing = unset.filter((name) => !SESSION_VARIABLE.test(name));
  if (missing.length > 0 && allowMissingEnv !== true)
    throw usage(
      `it had variables that this shell lacks: ${missing.join(', ')}; pass each with --env NAME=VALUE, or add --allow-missing-env`,
    );
  const fromShell = [...named, ...given.inherited.filter((name) => read.has(name) && !covered.has(name))];
  const notes: string[] = [];
  if (fromShell.length > 0) notes.push(`note: the new job takes ${fromShell.join(', ')} from this shell`);
  if (unset.length > 0) notes.push(`warning: the first run had variables that this shell lacks: ${unset.join(', ')}`);
  return { flags: readEnvFlags([...named, ...templates.map(([name, value]) => `${name}=${value}`)]), notes };
}

function changed(before: EnvFlags, changes: EnvFlags): EnvFlags {
  const names = namesOf(changes);
  const others = (values: EnvFlags['named']): EnvFlags['named'] =>
    Object.fromEntries(Object.entries(values).filter(([name]) => !names.includes(name)));
  return {
    named: { ...others(before.named), ...changes.named },
    templates: { ...others(before.templates), ...changes.templates },
  };
}

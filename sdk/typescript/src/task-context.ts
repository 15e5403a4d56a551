/** Builds the context through which a handler reads its job's details, reports progress and runs programs. */
import type { Execute, ProgressReport } from '@reelhost/protocol';
import type { LeftoverPeriod } from '@reelhost/protocol/internal';
import { type CommandInput, type CommandResult, runCommand } from './command.js';
import type { AbortReason } from './core/execution-table.js';
import { type Dependency, dependencyOf, type OutcomeFetcher } from './dependency.js';
import { TaskError } from './errors.js';
import type { ConnectionTerms } from './hello-reply.js';
import { hostSettings } from './host-settings.js';
import type { JobPrograms } from './job-programs.js';
import type { OutputSink } from './printed-output.js';
import { Workspace } from './workspace.js';

/** Writes lines that carry the job's id. `reelhost follow ID` and `reelhost jobs ID --log` show them. */
export interface JobLog {
  info(message: string): void;
  warn(message: string): void;
  error(message: string): void;
}

/** The job, as its handler sees it. */
export interface TaskContext {
  readonly jobId: string;
  readonly executionId: string;
  readonly task: string;
  /** The number of this attempt, counted from 1. It is always 1 with a broker without the extension. */
  readonly attempt: number;
  /** The job's priority when it started. Undefined for 0. */
  readonly priority?: number | undefined;
  /** The submitter's working directory, if it sent one. Resolve relative paths in the arguments against it. */
  readonly cwd?: string | undefined;
  /**
   * True if the job may pin cached sources in its session, which means linking them instead of copying them. It is set
   * only for a task with the attribute `knowsPins`.
   */
  readonly mayPin?: boolean | undefined;
  /**
   * Set if the job is a step of another job: the rules that apply to it, such as its output limit and the CPU priority
   * that it inherits. It is the unchanged `step_rules` of the broker's `execute` message.
   */
  readonly stepRules?: Execute['step_rules'];
  /** The submitter's umask, if it sent one. */
  readonly umask?: number | undefined;
  /** True if another user of a shared socket has submitted the job. */
  readonly isForeign?: boolean | undefined;
  /** The units that the job holds, for each resource that names its units: `{ gpu: ['1'] }`. */
  readonly units?: Readonly<Record<string, readonly string[]>> | undefined;
  /** Set if the units of `gpu` are NVIDIA cards of this host, which it has either found or been told of. */
  readonly cards?: Execute['cards'];
  /** The job's dependencies, in the order in which its submitter listed them in the option `after`. */
  readonly after?: readonly Dependency[] | undefined;
  readonly log: JobLog;
  readonly sessionId?: string;
  /** The directory of the session, absolute. Everything in it is removed when the session closes. */
  readonly sessionDir?: string;
  /**
   * The session's directory as a `Workspace`, which confines paths to it. @throws TaskError if the job has no session
   */
  readonly workspace: Workspace;
  readonly timeoutMs: number;
  /** The broker's version and limits when the job started. */
  readonly terms: ConnectionTerms;
  /**
   * Fires when the handler must stop its work. It also fires after the handler has failed, if a program that it has
   * left running must be ended. The signal's reason is a `TaskError` with code `cancelled` or `timeout`.
   */
  readonly signal: AbortSignal;
  /** Why the work must stop, or undefined. */
  readonly reason: AbortReason | undefined;
  /** Reports progress to watchers. At most ten reports a second are sent, always the latest. */
  progress(report: ProgressReport): void;
  /**
   * Runs a program, without a shell. The program and everything that it has started end with the job, unless the
   * handler succeeds without awaiting the program. Its standard error also goes to the job's output. Outside a session,
   * it gets `REELHOST_JOB_ID`, so that a script can run commands as steps of the job.
   * @throws TaskError `command_failed` if it fails, with the last line of its standard error
   */
  run(argv: readonly string[], options?: CommandInput): Promise<CommandResult>;
  /**
   * Reports the period from a script's exit until its child processes were gone. The broker uses the period to detect a
   * step that the script has not waited for, which can fail the job as `step_unfinished`. Only a handler that starts a
   * script without `run` needs to call this.
   */
  readonly noteLeftovers?: ((period: LeftoverPeriod) => void) | undefined;
  /** The exact JSON text of the arguments, e.g. for integers beyond 2^53. */
  readonly rawArgs: string;
}

/** What a run provides to its context. */
export interface ContextSource {
  readonly order: Execute;
  readonly terms: ConnectionTerms;
  signal(): AbortSignal;
  programs(): JobPrograms;
  /** Call this before a program gets SIGTERM. */
  noteEnding(): void;
  log(level: keyof JobLog, message: string): void;
  readonly output?: OutputSink | undefined;
  reason(): AbortReason | undefined;
  progress(report: ProgressReport): void;
  readonly fetchOutcome: OutcomeFetcher;
  readonly noteLeftovers?: TaskContext['noteLeftovers'];
}

/** Makes the context of a run. Handlers may destructure its members, except `reason`, which changes. */
export function taskContext(source: ContextSource): TaskContext {
  const { order, terms, signal, reason, progress, log, output, fetchOutcome, noteLeftovers } = source;
  const { session_id: sessionId } = order;
  const { sessionsDir } = terms;
  const sessionDir = sessionId === undefined || sessionsDir === undefined ? undefined : `${sessionsDir}/${sessionId}`;
  return {
    jobId: order.job_id,
    executionId: order.execution_id,
    task: order.task,
    attempt: order.attempt ?? 1,
    priority: order.priority,
    cwd: order.cwd,
    mayPin: order.may_pin,
    stepRules: order.step_rules,
    umask: order.umask,
    isForeign: order.foreign,
    units: order.units ?? {},
    cards: order.cards,
    get after(): readonly Dependency[] {
      return (order.after ?? []).map((view) => dependencyOf(view, (jobId) => fetchOutcome(jobId, signal())));
    },
    log: {
      info: (message) => log('info', message),
      warn: (message) => log('warn', message),
      error: (message) => log('error', message),
    },
    ...(sessionId === undefined ? {} : { sessionId }),
    ...(sessionDir === undefined ? {} : { sessionDir }),
    get workspace(): Workspace {
      if (sessionDir === undefined) {
        throw new TaskError('invalid_args', 'this job belongs to no session, so it has no workspace');
      }
      return new Workspace(sessionDir);
    },
    timeoutMs: order.timeout_ms,
    terms,
    get signal(): AbortSignal {
      return signal();
    },
    get reason(): AbortReason | undefined {
      return reason();
    },
    progress,
    run: (argv, { cwd = sessionDir, env, keepDaemons = hostSettings().keepDaemons, ...options } = {}) =>
      source.programs().run(String(argv[0]), keepDaemons, (ending) =>
        runCommand(
          argv,
          { ...options, keepDaemons, cwd, env: sessionId === undefined ? withJobId(env, order.job_id) : env },
          ending,
          () => reason() === 'stopping',
          (text) => log('warn', text),
          output,
          noteLeftovers,
          source.noteEnding,
        ),
      ),
    noteLeftovers,
    rawArgs: order.args.text,
  };
}

/** Adds `REELHOST_JOB_ID`. It replaces a value that this process has inherited, but not one that the handler sets. */
function withJobId(env: CommandInput['env'], id: string): CommandInput['env'] {
  return env === undefined ? { ...process.env, REELHOST_JOB_ID: id } : { REELHOST_JOB_ID: id, ...env };
}

/** Runs a job's program within the limits of its task, and inside its sandbox if it has one. */
import { createReadStream } from 'node:fs';
import { constants } from 'node:os';
import { basename } from 'node:path';
import type { TaskContext, TaskError } from '@reelhost/sdk';
import { type Priority, yieldSessions } from '@reelhost/session-ops/process/kernel-limits';
import type { ProgramLimits, ResourceWatch } from '@reelhost/session-ops/process/resource-watch';
import { limitError } from '../program/job-limits.js';
import type { Launch } from '../program/launch.js';
import {
  type CommandHost,
  type Enclosure,
  type Ended,
  type ProgramOutcome,
  priorityOf,
  runProgram,
} from '../program/program-run.js';
import type { JobSandbox } from '../sandbox/job-sandbox.js';

export interface TaskHost extends CommandHost {
  readonly resources: ResourceWatch;
  /** The path of the broker's socket. If undefined, the SDK's default applies. */
  readonly socket: string | undefined;
}

export interface Confinement {
  readonly limits: ProgramLimits;
  readonly sandbox: JobSandbox | undefined;
}

const FIRST_WORDS = 1_000;
/** The `oom_score_adj` with which the kernel kills the program first when memory runs out. */
const EXPENDABLE = 1_000;

/** Like {@link runProgram}, within limits. @throws TaskError `memory_limit`, `process_limit`, `sandbox_unavailable` */
export async function runLimited(
  host: TaskHost,
  job: TaskContext,
  progress: TaskContext['progress'],
  launch: Launch,
  readers: Parameters<typeof runProgram>[4],
  { limits, sandbox }: Confinement,
): Promise<ProgramOutcome> {
  const priority = priorityOf(host, job) ?? 'normal';
  let breach: TaskError | undefined;
  let firstWords = '';
  const bounds = { ...limits, ...(sandbox && { fileBytes: sandbox.fileBytes }) };
  const enclosure: Enclosure = {
    ...(sandbox && inside(sandbox, priority)),
    watch: (tree, stop) =>
      host.resources.watch(
        tree,
        (found) => {
          breach = limitError(basename(launch.program), found, limits);
          stop();
        },
        priority,
        bounds,
      ),
  };
  const onStderr = (chunk: Buffer): void => {
    if (firstWords.length < FIRST_WORDS) firstWords += chunk.toString('utf8', 0, FIRST_WORDS);
    if (sandbox?.isBuilt !== false) readers.onStderr(chunk);
  };
  // Pipe the standard input to a sandboxed program instead of passing it the stored file, which it could write to
  // through /dev/stdin.
  const stdin = sandbox !== undefined && typeof launch.stdin === 'string' ? bytesOf(launch.stdin) : launch.stdin;
  const outcome = await runProgram(host, job, progress, { ...launch, stdin }, { ...readers, onStderr }, enclosure);
  if (breach !== undefined && !job.signal.aborted) throw breach;
  // Log a limit violation after an abort, because the abort decides the job's outcome, and nothing else would say why
  // its program could not save its work.
  if (breach !== undefined) job.log.warn(breach.message);
  if (!job.signal.aborted && !(outcome.kind === 'not_started' && outcome.code === 'E2BIG'))
    sandbox?.requireBuilt(outcome.kind === 'not_started' ? outcome.message : firstWords);
  return outcome;
}

function inside(sandbox: JobSandbox, priority: Priority | 'normal'): Enclosure {
  return {
    // Lower the CPU priority of the sandbox's kernel session. Pass the OOM score with the start request, because the
    // sandbox's processes may exist before this process could change their score.
    wrap: (command) => ({
      ...sandbox.wrap(command, (pid) => yieldSessions([pid], priority)),
      ...(priority !== 'normal' && { oomScore: EXPENDABLE }),
    }),
    unwrap: asOfProgram,
  };
}

/** Converts bubblewrap's outcome into the program's. Like a shell, bubblewrap reports signal N as exit code 128 + N. */
function asOfProgram({ killed = [], ...outcome }: Ended): Ended {
  const [signal = null] =
    Object.entries(constants.signals).find(([, number]) => number === outcome.exitCode - 128) ?? [];
  // Report no leftover processes if the program was stopped, because bubblewrap then exits first, and the program
  // itself would look like a leftover.
  const left = outcome.stopped === null ? killed.filter((name) => name !== 'bwrap') : [];
  return {
    ...outcome,
    signal: outcome.signal ?? (signal as Ended['signal']),
    ...(left.length > 0 && { killed: left }),
  };
}

async function* bytesOf(file: string): AsyncGenerator<Uint8Array> {
  yield* createReadStream(file);
}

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
  /** The broker's. Default: that of the SDK. */
  readonly socket: string | undefined;
}

export interface Confinement {
  readonly limits: ProgramLimits;
  readonly sandbox: JobSandbox | undefined;
}

const FIRST_WORDS = 1_000;
/** The kernel ends the program first when memory runs out. */
const EXPENDABLE = 1_000;

/** As {@link runProgram}. @throws TaskError `memory_limit`, `process_limit`, `sandbox_unavailable` */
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
  // Through /dev/stdin a program could write to the stored file, so a confined one gets a copy.
  const stdin = sandbox !== undefined && typeof launch.stdin === 'string' ? bytesOf(launch.stdin) : launch.stdin;
  const outcome = await runProgram(host, job, progress, { ...launch, stdin }, { ...readers, onStderr }, enclosure);
  if (breach !== undefined && !job.signal.aborted) throw breach;
  // The job counts as interrupted, so nothing else would say why its program could not save.
  if (breach !== undefined && job.reason === 'stopping') job.log.warn(breach.message);
  if (!job.signal.aborted && !(outcome.kind === 'not_started' && outcome.code === 'E2BIG'))
    sandbox?.requireBuilt(outcome.kind === 'not_started' ? outcome.message : firstWords);
  return outcome;
}

function inside(sandbox: JobSandbox, priority: Priority | 'normal'): Enclosure {
  return {
    // The sandbox has a session of its own. Its processes may exist before this one could change their score.
    wrap: (command) => ({
      ...sandbox.wrap(command, (pid) => yieldSessions([pid], priority)),
      ...(priority !== 'normal' && { oomScore: EXPENDABLE }),
    }),
    unwrap: asOfProgram,
  };
}

/** Takes bubblewrap out of an outcome. Like a shell, it reports the signal N as the exit code 128 + N. */
function asOfProgram({ killed = [], ...outcome }: Ended): Ended {
  const [signal = null] =
    Object.entries(constants.signals).find(([, number]) => number === outcome.exitCode - 128) ?? [];
  // After a stop, bubblewrap exits before the program, which then is no leftover.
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

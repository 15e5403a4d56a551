/**
 * Implements the ops `ffmpeg` and `ffprobe`, which validate an argv, rebuild it, and run it in the sandbox in the
 * session's folder. The validator checks the files as they are at the op, not as they were staged.
 */

import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import { listPins } from '@reelhost/daemon/cache/pins';
import { isDiskError } from '@reelhost/daemon/fs/disk-errors';
import { withCards } from '@reelhost/daemon/gpus/cuda-variables';
import type { ExecutorFault } from '@reelhost/daemon/host/executor-fault';
import { pinFolderOf } from '@reelhost/daemon/host/state-dir';
import { TaskError, Workspace } from '@reelhost/sdk';
import { isWellFormed } from '@reelhost/sdk/unicode';
import { alignEnd, alignStart, HeadBuffer, relativePaths, TailBuffer } from '@reelhost/session-ops/core/output-tail';
import { ENVELOPE_BYTES, MAX_INLINE_BYTES, type Op, type OpRun, parseArgs } from '@reelhost/session-ops/ops/op';
import { MAX_TIMEOUT_SEC, type ProgramEnd, type ProgramRequest } from '@reelhost/session-ops/process/program';
import { refusesWrites } from '@reelhost/session-ops/session/disk-usage';
import { unpin } from '@reelhost/session-ops/session/unpin';
import { z } from 'zod';
import { judgeArgv } from '../argv-judge.js';
import type { CommandModel } from '../core/argv/model.js';
import { guardedNames } from '../core/argv/overwriting.js';
import { isDiskFull } from '../core/disk-full.js';
import { durationFromArgv, durationFromInputs, framesFromArgv, InputDurations } from '../core/duration.js';
import { ProgressMeter, ProgressParser, withoutSuspension } from '../core/progress.js';
import { waitForFonts } from '../font-folder.js';
import { brokenFilterText } from '../probe/capabilities.js';
import type { SandboxCommand } from '../sandbox/sandbox.js';
import { devicesFor, gpuProblem } from './gpu-access.js';
import { runUnderContention } from './memory-contention.js';
import { withRebuiltArgv } from './rebuilt-argv.js';
import type { MediaServices } from './services.js';
import { removeUnfinished } from './unfinished-outputs.js';

/** The maximum size of the log tail in the result of `ffprobe` or of a local job. */
export const STDERR_TAIL_BYTES = 64 * 1024;
/**
 * The maximum size of the log tail in the result of the op `ffmpeg`. It is large, because engine clients read detected
 * scene cuts and silences from the log, and would not notice that its beginning is missing.
 */
const ANALYSIS_TAIL_BYTES = 1024 * 1024;
/**
 * The size limit of the log tail as JSON, where a control character takes six bytes. It is half of a message's limit,
 * which leaves a margin for JSON encoders that escape more characters.
 */
const TAIL_JSON_BYTES = MAX_INLINE_BYTES / 2;
/** The minimum interval between progress reports. */
const REPORT_MS = 250;

/**
 * Matches the error with which a sandbox tool says that it could not start ffmpeg. A match alone is no proof, because
 * ffmpeg's own error about a file named `bwrap`, for example, starts the same way.
 */
const WRAPPER_ERROR = /^(?:bwrap|setpriv|unshare|prlimit|sandbox-exec): /;
const WRAPPER_ERROR_BYTES = 512;

const mediaArgs = z.object({
  argv: z.array(z.string()),
  // ReelBolt's engine writes 0 for no limit.
  timeoutSec: z
    .number()
    .nonnegative()
    .max(MAX_TIMEOUT_SEC)
    .nullish()
    .transform((sec) => sec || undefined),
});

/**
 * {argv, timeoutSec} → {exitCode, stderrTail, durationMs}. @throws TaskError argv_not_allowed, timeout, cancelled,
 * disk_full, output_too_large.
 */
export const ffmpeg: Op<MediaServices> = async (args, run) => {
  const { argv, timeoutSec } = parseArgs(mediaArgs, args);
  const checked = await validate('ffmpeg', argv, run);
  refuseBrokenFilters(checked.filters, run.services);
  // Create the output folders, which ffmpeg does not, so that frames/%04d.png works in a fresh session.
  for (const folder of checked.missingFolders) await new Workspace(run.sessionDir).folder(folder);
  const log = followFfmpeg(argv, checked.expectedDurationUs, run, ANALYSIS_TAIL_BYTES);
  const devices = devicesFor(checked.model, run.services.gpu, false);
  const additions = { progress: true, vaapiDevice: devices?.vaapiDevice, qsvDevice: devices?.qsvDevice };
  const taken = await takenOutput(checked.model, run.sessionDir);
  const outcome = await withRebuiltArgv(checked, additions, run.services, (rebuilt, reads) =>
    execute('ffmpeg', rebuilt, timeoutSec, run, log, {
      devices,
      reads,
      pinFolder: checked.pinFolder,
      variables: withCards({}, run.grant ?? {}),
    }),
  ).catch(async (error: unknown) => {
    if (taken === undefined) await removeUnfinished(checked.model, run);
    throw error;
  });
  if (taken !== undefined && outcome.exitCode === 0) {
    // Report exit code 1 when ffmpeg has refused to replace an output, as older ffmpeg releases do. ffmpeg 9 exits with
    // 0, so the caller would take the old file for the result.
    const refusal = `${log.end(1)}reelhost: ${taken} exists already; add -y to replace it\n`;
    return { exitCode: 1, stderrTail: fitJson(refusal, TAIL_JSON_BYTES, 'end'), durationMs: outcome.durationMs };
  }
  const problem = outcome.exitCode === 0 ? undefined : await gpuProblem(checked.model, run.services, false);
  // Append the GPU problem to the log instead of throwing, because an engine client may need the exit code to fall back
  // to a CPU encoder.
  const note = problem === undefined ? '' : `reelhost: ${withoutFolders(problem)}\n`;
  const stderrTail = fitJson(log.end(outcome.exitCode) + note, TAIL_JSON_BYTES, 'end');
  // Suspect a full disk after any failure, because with `-v quiet` ffmpeg names no cause. Check the log even after exit
  // code 0, which ffmpeg before 6.1 can return although it failed to write the end of a file.
  const isSuspect = outcome.exitCode !== 0 || isDiskFull(outcome.exitCode, stderrTail);
  if (isSuspect && (await refusesWrites(run.sessionDir))) {
    throw new TaskError('disk_full', 'ffmpeg cannot write: the disk is full, read-only or failing', {
      retryable: true,
      details: { stderrTail: stderrTail.slice(-2000) },
    });
  }
  return { exitCode: outcome.exitCode, stderrTail, durationMs: outcome.durationMs };
};

/** Returns the name of an output that already exists and that the command may not replace, because it lacks `-y`. */
async function takenOutput(model: CommandModel, sessionDir: string): Promise<string | undefined> {
  if (model.global.some(({ name }) => name === 'y')) return undefined;
  for (const name of guardedNames(model)) if (await lstat(join(sessionDir, name)).catch(() => false)) return name;
  return undefined;
}

/**
 * Refuses a filter that would give a wrong result with exit code 0. The error is retryable, because another host may
 * run the op.
 */
function refuseBrokenFilters(filters: readonly string[], { capabilities, programs }: MediaServices): void {
  const broken = capabilities.brokenFilters.find((name) => filters.includes(name));
  if (broken === undefined) return;
  const message = `${brokenFilterText(programs.version, broken)} (a fault of the host; see "reelhost doctor" there)`;
  throw new TaskError('ffmpeg_unavailable', message, { retryable: true });
}

/** Reads what ffmpeg writes while it runs, and reports progress. `end` returns the end of the log. */
export function followFfmpeg(
  argv: readonly string[],
  durationUs: number | undefined,
  run: Pick<OpRun<MediaServices>, 'progress' | 'services' | 'sessionDir'>,
  tailBytes = STDERR_TAIL_BYTES,
): Required<Pick<ProgramRequest, 'onStdout' | 'onStderr' | 'onStarted'>> & { end(exitCode: number): string } {
  const meter = new ProgressMeter('ffmpeg', durationUs ?? durationFromArgv(argv), framesFromArgv(argv));
  const parser = new ProgressParser();
  const inputs = new InputDurations();
  const tail = new TailBuffer(tailBytes);
  let lastReport = Number.NEGATIVE_INFINITY;
  let startedAt = 0;
  let suspendedMs: (() => number) | undefined;
  return {
    onStarted(tree) {
      startedAt = performance.now();
      suspendedMs = tree.excusedMs;
    },
    onStdout(chunk) {
      for (const block of parser.feed(chunk.toString('latin1'))) {
        const now = performance.now();
        if (now - lastReport < REPORT_MS && !block.ended) continue;
        lastReport = now;
        run.progress(meter.report(withoutSuspension(block, now - startedAt, suspendedMs?.() ?? 0)));
      }
    },
    onStderr(chunk) {
      tail.feed(chunk);
      if (inputs.feed(chunk.toString('latin1'))) {
        const length = durationFromInputs(argv, inputs.found);
        if (length !== undefined) meter.learnDuration(length);
      }
    },
    end(exitCode) {
      if (exitCode === 0) run.progress(meter.finished());
      return tailText(tail, run);
    },
  };
}

/** {argv, timeoutSec} → {exitCode, stdout, stderrTail}, and `truncated: true` when stdout was cut. */
export const ffprobe: Op<MediaServices> = async (args, run) => {
  const { argv, timeoutSec } = parseArgs(mediaArgs, args);
  const checked = await validate('ffprobe', argv, run);
  const head = new HeadBuffer(MAX_INLINE_BYTES);
  const tail = new TailBuffer(STDERR_TAIL_BYTES);
  const sinks = { onStdout: (chunk: Buffer) => head.feed(chunk), onStderr: (chunk: Buffer) => tail.feed(chunk) };
  const outcome = await execute('ffprobe', checked.rebuild(), timeoutSec, run, sinks, { pinFolder: checked.pinFolder });
  const printed = head.truncated ? alignEnd(head.bytes()) : head.bytes();
  const whole = relativePaths(Buffer.from(printed).toString('utf8'), run.services.sandbox.roots(run.sessionDir));
  const stdout = fitJson(whole, MAX_INLINE_BYTES - ENVELOPE_BYTES - STDERR_TAIL_BYTES * 6, 'start');
  const truncated = head.truncated || stdout.length < whole.length;
  return {
    exitCode: outcome.exitCode,
    stdout,
    stderrTail: tailText(tail, run),
    ...(truncated ? { truncated: true } : {}),
  };
};

/**
 * Validates an argv, and replaces pins with copies where the program may write them or the sandbox cannot protect them.
 */
async function validate(tool: 'ffmpeg' | 'ffprobe', argv: string[], run: OpRun<MediaServices>) {
  const { version } = run.services.programs;
  const pins = await listPins(run.sessionDir, run.services.sessionMaxFiles);
  const verdict = await judgeArgv({ tool, argv, session: run.sessionDir, version, pins }, run.signal);
  if (verdict.verdict === 'allow') {
    // Read `services.sandbox` only now, because the executor may have switched sandboxes since the op began.
    const copied = run.services.sandbox.protectsPins ? verdict.pinnedOutputs : [...pins.keys()];
    await unpin(run, copied);
    return { ...verdict, pinFolder: copied.length < pins.size ? pinFolderOf(run.sessionDir) : undefined };
  }
  throw new TaskError('argv_not_allowed', verdict.message, {
    details: { rule: verdict.rule, index: verdict.index, argument: verdict.argument.slice(0, 512) },
  });
}

/** What a program may use besides its session. */
export interface Shown extends Pick<SandboxCommand, 'files' | 'reads' | 'devices' | 'pinFolder'> {
  /** Overrides of the environment, which never come from a gateway. `undefined` removes a variable. */
  variables?: Readonly<Record<string, string | undefined>> | undefined;
}

/** Runs a program in the session, behind the sandbox. @throws TaskError sandbox_unavailable, and those of `runProgram` */
export async function execute(
  name: 'ffmpeg' | 'ffprobe',
  argv: readonly string[],
  timeoutSec: number | null | undefined,
  op: OpRun<MediaServices>,
  { onStdout, onStderr, onStarted, stdio }: Pick<ProgramRequest, 'onStdout' | 'onStderr' | 'onStarted' | 'stdio'>,
  { variables, ...shown }: Shown = {},
): Promise<ProgramEnd> {
  // Wait for the font folder under bubblewrap, the only sandbox that cannot start without it.
  if (op.services.sandbox.name === 'bubblewrap') await waitForFonts(op.signal);
  // Restore the temporary files, which the system may have removed since the job's last program. Ignore a fault here,
  // because it is reported below if the program fails.
  await op.services.prepare?.();
  const { sandbox, programs, environment, programLost, findFault } = op.services;
  const inner = programs[name];
  const logStart = new HeadBuffer(WRAPPER_ERROR_BYTES);
  const keepLog = (chunk: Buffer): void => {
    logStart.feed(chunk);
    onStderr?.(chunk);
  };
  const sinks = { stdio, onStarted, onStderr: keepLog, ...(onStdout && { onStdout }) };
  const command = { program: inner, argv, sessionDir: op.sessionDir, environment, ...shown };
  const wrapped = sandbox.wrap({ ...command, reportsFirstProcess: true });
  const merged = Object.entries({ ...wrapped.environment, ...shown.devices?.variables, ...variables });
  wrapped.environment = Object.fromEntries(merged.filter((entry): entry is [string, string] => entry[1] !== undefined));
  let end: ProgramEnd;
  try {
    end = await runUnderContention(op.services, op, {
      ...wrapped,
      ...sinks,
      name,
      inner,
      timeoutSec,
      writes: name === 'ffmpeg',
    });
  } catch (error) {
    if (!(error instanceof TaskError) || error.code !== `${name}_unavailable`) throw error;
    const fault = await findFault?.();
    if (fault !== undefined) throw faultError(fault);
    // Report the program as lost, unless it failed to start with a disk error. Such an error must come from the job's
    // folder, because `findFault` has just started ffmpeg successfully.
    if (!isDiskError(error.cause)) programLost(name, error.message);
    throw error;
  }
  if (end.exitCode === 0) return end;
  // Test whether the sandbox can start, because the exit code does not show whether it or ffmpeg failed. The job's
  // log is never a reason to withdraw the executor's tasks, because the job's input could forge log lines.
  const fault = await findFault?.();
  if (fault !== undefined) throw faultError(fault);
  const [firstLine = ''] = Buffer.from(logStart.bytes()).toString('utf8').split('\n');
  if (!WRAPPER_ERROR.test(firstLine) || argv.some((word) => WRAPPER_ERROR.test(`${word}: `))) return end;
  const cause = op.services.wrapperObstacle ?? `the sandbox cannot start: ${firstLine}`;
  throw faultError({ code: 'sandbox_unavailable', message: cause, fix: null });
}

/** The error of a job that met a fault of the host. It may go to a gateway, so it names none of the owner's folders. */
export function faultError({ code, message }: ExecutorFault): TaskError {
  const cause = withoutFolders(message);
  return new TaskError(code, `${cause} (a fault of the host; see "reelhost health" there)`, { retryable: true });
}

function withoutFolders(message: string): string {
  return message.replace(/\/[^:;]*\//g, '');
}

function tailText(tail: TailBuffer, run: Pick<OpRun<MediaServices>, 'services' | 'sessionDir'>): string {
  const text = Buffer.from(tail.truncated ? alignStart(tail.bytes()) : tail.bytes()).toString('utf8');
  return relativePaths(text, run.services.sandbox.roots(run.sessionDir));
}

/** Truncates a text, between characters, to at most `limit` bytes as a JSON string. `side` is the end to keep. */
function fitJson(text: string, limit: number, side: 'start' | 'end'): string {
  const kept = (length: number): string =>
    side === 'start' ? text.slice(0, length) : text.slice(text.length - length);
  const fits = (length: number): boolean => Buffer.byteLength(JSON.stringify(kept(length))) <= limit;
  if (fits(text.length)) return text;
  let low = 0;
  let high = text.length;
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (fits(middle)) low = middle;
    else high = middle - 1;
  }
  return kept(isWellFormed(kept(low)) ? low : low - 1);
}

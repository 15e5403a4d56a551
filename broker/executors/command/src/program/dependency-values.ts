/** Reads the value of an `{after.…}` placeholder from a dependency. If the value is not complete, the job fails. */

import { hasCommandOrder } from '@reelhost/daemon/commands/command-order';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { readOutput } from '@reelhost/daemon/output/reader';
import type { AfterPlaceholder } from '@reelhost/daemon/tasks/job-placeholders';
import { type Dependency, type JobOutcome, type TaskContext, TaskError } from '@reelhost/sdk';
import { parseValues, type Values } from './arguments.js';

/** The longest argument or environment variable with which Linux starts a program. */
const MAX_VALUE_BYTES = 131_071;
/** The error codes which mean that a dependency's program never started, provided that the error has no exit code. */
const START_ERRORS = ['command_failed', 'invalid_args', 'no_order', 'unsupported_op'];
const FOREIGN_PARTS: Readonly<Record<string, string>> = {
  submitted: 'submitted that job',
  served: 'served that job',
  cancelled: 'cancelled that job',
};

/** Returns a dependency's value as the text of an argument or variable. @throws TaskError `invalid_args` */
export async function dependencyText(from: Dependency, wanted: AfterPlaceholder, job: TaskContext): Promise<string> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of dependencyBytes(from, wanted, job)) {
    size += chunk.length;
    if (size > MAX_VALUE_BYTES)
      throw invalid(from, wanted, `has more than ${MAX_VALUE_BYTES} bytes; pass it with the task's key stdin`);
    chunks.push(Buffer.from(chunk));
  }
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(Buffer.concat(chunks)).replace(/\n$/, '');
  } catch {
    throw invalid(from, wanted, "is not UTF-8; pass it with the task's key stdin");
  }
}

/**
 * Yields a dependency's standard output byte for byte, or any other value followed by a newline.
 * @throws TaskError `invalid_args`
 */
export async function* dependencyBytes(
  from: Dependency,
  wanted: AfterPlaceholder,
  job: TaskContext,
): AsyncGenerator<Uint8Array> {
  if (from.foreign !== undefined && hasCommandOrder(job.jobId) && wanted.field !== 'id' && wanted.field !== 'state') {
    const part = FOREIGN_PARTS[from.foreign] ?? 'had a part in a job before it';
    const fix = 'if that was a program of yours, check "reelhost doctor", then submit both jobs anew';
    throw invalid(from, wanted, `is not trusted: a user of the shared socket ${part}; ${fix}`);
  }
  if (wanted.field === 'stdout') yield* stdoutOf(from, wanted, job);
  else yield Buffer.from(`${await fieldOf(from, wanted)}\n`);
}

async function fieldOf(from: Dependency, wanted: AfterPlaceholder): Promise<string> {
  if (wanted.field === 'id') return from.jobId;
  if (wanted.field === 'state') return stateOf(from);
  const outcome = await from.outcome();
  if (wanted.field === 'error') {
    if (!from.failed) return '';
    const path = wanted.path.length === 0 ? ['message'] : wanted.path;
    return memberOf(errorOf(outcome), path, from, wanted);
  }
  if (outcome.state !== 'completed') throw invalid(from, wanted, `is missing: that job ended as ${outcome.error.type}`);
  if (from.skipped && wanted.path[0] !== 'skipped') throw invalid(from, wanted, 'is missing: that job was skipped');
  const json = outcome.resultJson.trim();
  // Put a whole JSON result on one line. That is safe, because line breaks in JSON text are only white space.
  if (wanted.path.length === 0 && !json.startsWith('"')) return json.replace(/[\r\n]/g, ' ');
  const result = parseValues(json);
  // Reject a truncated `stdout` field, because a job's result holds only the beginning of a long output.
  if (wanted.path.join('.') === 'stdout' && !isWhole(result))
    throw invalid(from, wanted, 'is incomplete in the result; write {after.stdout}');
  return memberOf(result, wanted.path, from, wanted);
}

/** Returns the dependency's state in the words of `reelhost wait`. */
function stateOf({ state, failed, skipped }: Dependency): string {
  if (state === 'cancelled') return state;
  return failed ? 'failed' : skipped ? 'skipped' : 'done';
}

function errorOf(outcome: JobOutcome): unknown {
  if (outcome.state !== 'completed') return outcome.error;
  const { exitCode } = outcome.result as Values;
  return { type: 'program_failed', message: `its program ended with exit code ${exitCode}`, details: { exitCode } };
}

function memberOf(root: unknown, path: readonly string[], from: Dependency, wanted: AfterPlaceholder): string {
  let value = root;
  for (const key of path) {
    const members = (typeof value === 'object' ? (value ?? {}) : {}) as Values;
    const known = Object.keys(members).slice(0, 10).join(', ').slice(0, 200);
    if (!Object.hasOwn(members, key)) throw invalid(from, wanted, `is missing${known && `; there is only ${known}`}`);
    value = members[key];
  }
  if (typeof value === 'object') throw invalid(from, wanted, 'must be a string, number or boolean');
  return String(value);
}

function isWhole(result: Values | null): boolean {
  return result?.['stdoutTruncated'] !== true && result?.['stdoutNotUtf8'] !== true;
}

async function* stdoutOf(from: Dependency, wanted: AfterPlaceholder, job: TaskContext): AsyncGenerator<Uint8Array> {
  if (from.skipped) throw invalid(from, wanted, 'is missing: that job was skipped');
  const outcome = await from.outcome();
  const known = (outcome.state === 'completed' ? outcome.result : outcome.error.details) as Values | null | undefined;
  if (outcome.state !== 'completed') {
    const { type } = outcome.error;
    if (from.started === false || (START_ERRORS.includes(type) && known?.['exitCode'] === undefined))
      throw invalid(from, wanted, `is missing: that job never ran (${type})`);
    if (known?.['stdoutUnknown'] === true)
      throw invalid(from, wanted, `is missing: the fleet did not deliver it (${type})`);
  }
  const stdout = known?.['stdout'];
  if (outcome.state === 'completed') {
    if (typeof stdout !== 'string') throw invalid(from, wanted, 'is missing: it ran no command; use {after.result}');
    if (isWhole(known ?? null)) return yield Buffer.from(stdout);
  }
  // Do not read the saved output if the last attempt printed nothing, because it may be from an earlier attempt.
  if (outcome.state !== 'completed' && stdout === '') return;
  const stateDir = stateDirOf(job.terms);
  let [isKept, hasGap, bytes] = [false, false, 0];
  for (const piece of stateDir === undefined ? [] : readOutput(outputDirOf(stateDir), from.jobId)) {
    isKept = true;
    hasGap ||= piece.kind === 'gap';
    if (piece.kind !== 'bytes' || piece.stream !== 'stdout') continue;
    bytes += piece.bytes.length;
    yield piece.bytes;
  }
  // Missing saved output is an error only if the dependency completed or is known to have printed something. A job that
  // was stopped before it printed anything has no saved output.
  if (!isKept && (outcome.state === 'completed' || Boolean(stdout))) throw invalid(from, wanted, 'is no longer kept');
  // Check that the saved output is complete by comparing its size with `stdoutBytes`, or without that field by looking
  // for recorded gaps. The size is more reliable: a power cut, or a removal during this read, truncates the files
  // without recording a gap, and a recorded gap may affect only standard error.
  const printed = known?.['stdoutBytes'];
  if (typeof printed === 'number' ? bytes !== printed : hasGap)
    throw invalid(from, wanted, 'was not kept in full; pass so much data in a file');
}

function invalid({ jobId }: Dependency, { field, path }: AfterPlaceholder, problem: string): TaskError {
  return new TaskError('invalid_args', `${[field, ...path].join('.')} of job ${jobId} ${problem}`, { final: true });
}

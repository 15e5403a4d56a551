/**
 * Extracts the few values that the broker needs from the arguments and results of jobs. One is the job's op, the string
 * `args.op`. An executor can declare which ops it serves, and which of them are safe to run again.
 */
import { lastErrorLine } from '@reelhost/daemon/log/last-error-line';
import { sameJson } from '@reelhost/protocol';
import { memberTexts } from '@reelhost/protocol/internal';
import type { Job, JsonText } from '../model/job.js';
import type { Core } from '../state.js';

/** The maximum length of a job's title in a list. */
const MAX_TITLE = 200;
/**
 * The largest arguments from which a job list reads the op and title. The limit is low, as a page may have 500 jobs.
 */
const MAX_LISTED_BYTES = 16_384;

/** Returns the op, or an empty string if the arguments name none. Reads the arguments at the first call only. */
export function opOf(core: Core, job: Job): string {
  job.op ??= readOp(job.args ?? core.archive.readArgs(job));
  return job.op;
}

function readOp(args: string): string {
  // Skip parsing unless the text may contain the key `op`, plainly or with escapes. Most arguments do not.
  return args.includes('"op"') || args.includes('\\u') ? readNames(args).op : '';
}

/** Returns the op and `args.title`, the job's name for people. Each is empty if the arguments have none. */
export function namesOf(core: Core, job: Job): { readonly op: string; readonly title: string } {
  if (job.argsBytes > MAX_LISTED_BYTES) return { op: job.op ?? '', title: '' };
  return readNames(job.args ?? core.archive.readArgs(job));
}

function readNames(args: string): { op: string; title: string } {
  const { op, title } = (JSON.parse(args) ?? {}) as { readonly op?: unknown; readonly title?: unknown };
  return {
    op: typeof op === 'string' ? op : '',
    title: typeof title === 'string' ? title.slice(0, MAX_TITLE) : '',
  };
}

/** Matches a non-zero `exitCode` at any depth, so that most results need no scan. A result keeps its sender's spaces. */
const FAILED = /"exitCode"\s*:\s*-?[1-9]/;
const MAX_REASON = 300;

/**
 * Returns why the program of a completed job failed. A job that runs a program can complete whatever the exit code was,
 * so the failure shows only in its result, `{exitCode, stderrTail}`. Returns null if the result has no non-zero
 * `exitCode` of its own. The result is scanned and not parsed, because it may hold millions of values.
 */
export function programFailure(result: JsonText): string | null {
  if (!FAILED.test(result)) return null;
  const [code, ...logs] = memberTexts(result, ['exitCode', 'stderrTail', 'stderr']);
  const exitCode = Number(code);
  if (!exitCode) return null;
  const log = logs.find((text) => text?.startsWith('"'));
  return (log && lastErrorLine(JSON.parse(log) as string)) || `its program ended with exit code ${exitCode}`;
}

/** Shortens a failure message to one line of at most 300 characters. */
export function oneLine(reason: string): string {
  return reason
    .slice(0, 2 * MAX_REASON)
    .replace(/\s+/g, ' ')
    .slice(0, MAX_REASON);
}

export function sameArgs(core: Core, job: Job, args: JsonText): boolean {
  const stored = job.args ?? core.archive.readArgs(job);
  // Arguments that retention has removed are read as `null`, and match any request.
  return stored === args || stored === 'null' || sameJson(stored, args);
}

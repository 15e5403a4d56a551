/**
 * Turns the executor's result into a terminal message within the server's size limit. A `completed` message never has
 * truncated benchmark results, because the server would record only some of the metrics and still report success.
 */
import {
  type ClaimedJob,
  type Iteration,
  type JobErrorCode,
  messageBytes,
  type Terminal,
} from '@reelhost/bencher-protocol';
import type { BenchmarkIteration, BenchmarkResult } from '@reelhost/daemon/tasks/benchmark';
import type { Measures } from './state.js';
import { imageNameOf } from './tasks.js';

type Output = Iteration['output'];

/** The server's limit for the name of a benchmark. */
const MAX_NAME_BYTES = 1_024;
/** Errors are cut to this length, so that even a fully escaped one fits the smallest message limit. */
const MAX_ERROR_CHARS = 2_000;
const CUT = '\n[truncated by reelhost]\n';
/** The server's codes, by the code of the executor's or the broker's error. */
const ERROR_CODES: ReadonlyMap<string | undefined, JobErrorCode> = new Map([
  ['pull_refused', 'image_pull_refused'],
  ['timeout', 'job_timeout'],
]);

export function measuresOf(claim: ClaimedJob): Measures {
  const { entrypoint = [], cmd = [], build_time, file_size, bmf_version } = claim.config;
  const name = [...entrypoint, ...cmd].join(' ') || imageNameOf(claim);
  const buildTime = build_time === true ? benchmarkName(name) : null;
  return { buildTime, fileSize: file_size === true, bmfVersion: bmf_version };
}

/** `code` is that of the executor's or the broker's error. */
export function failed(job: string, error: string, code?: string, results: readonly Iteration[] = []): Terminal {
  const known = ERROR_CODES.get(code);
  return { event: 'failed', job, results, error: cut(error, MAX_ERROR_CHARS), ...(known && { error_code: known }) };
}

/** Builds the job's `completed` or `failed` message from `resultText`, the executor's result as JSON. */
export function terminalOf(job: string, resultText: string, measures: Measures, maxBytes: number): Terminal {
  let result: BenchmarkResult;
  let results: Iteration[];
  try {
    result = JSON.parse(resultText) as BenchmarkResult;
    results = result.iterations.map((iteration) => iterationOf(iteration, measures));
  } catch {
    return failed(job, 'the executor returned no benchmark result');
  }
  let error = result.failure?.message;
  if (result.iterations.some(({ stdoutTruncated }, at) => stdoutTruncated && results[at]?.output === undefined)) {
    error ??= 'the output is too large for this runner: print less, or write the results to a file (--file)';
  }
  const completed = error === undefined ? truncateToFit({ event: 'completed', job, results }, maxBytes) : null;
  error ??= `the output is too large for a message of ${maxBytes} bytes: produce less, or raise the runner's --max-message-bytes to the server's request_body_max_bytes`;
  const code = result.failure?.code;
  return completed ?? truncateToFit(failed(job, error, code, results), maxBytes) ?? failed(job, error, code);
}

/** Cuts the texts that the server does not parse until the message fits. Null if that is not enough. */
function truncateToFit(terminal: Terminal, maxBytes: number): Terminal | null {
  if (messageBytes(terminal) <= maxBytes) return terminal;
  for (let chars = maxBytes >> 1; chars >= CUT.length; chars >>= 1) {
    const shorter = shortened(terminal, chars);
    if (messageBytes(shorter) <= maxBytes) return shorter;
  }
  return null;
}

/** Cuts each text that the server does not parse to `chars`. */
export function shortened(terminal: Terminal, chars: number): Terminal {
  if (terminal.event === 'canceled') return terminal;
  const isParsed = terminal.event === 'completed';
  const results = terminal.results.map(({ exit_code, stdout = '', stderr = '', output }) => ({
    exit_code,
    stdout: isParsed && output === undefined ? stdout : cut(stdout, chars),
    stderr: cut(stderr, chars),
    output:
      isParsed || output === undefined
        ? output
        : Object.fromEntries(Object.entries(output).map(([path, text]) => [path, cut(text, chars)])),
  }));
  return { ...terminal, results };
}

function cut(text: string, chars: number): string {
  if (text.length <= chars) return text;
  const half = (chars - CUT.length) >> 1;
  return text.slice(0, half) + CUT + text.slice(text.length - half);
}

function iterationOf(iteration: BenchmarkIteration, measures: Measures): Iteration {
  const { exitCode, stdout, stderr, files } = iteration;
  const isMeasured = measures.buildTime !== null || measures.fileSize;
  return { exit_code: exitCode, stdout, stderr, output: isMeasured ? metricsOf(iteration, measures) : textsOf(files) };
}

function textsOf(files: BenchmarkIteration['files']): Output {
  return files.length === 0 ? undefined : Object.fromEntries(files.map(({ path, text = '' }) => [path, text]));
}

/**
 * Writes the metrics in Bencher Metric Format. They have the same names as with Bencher's own runner, so that a
 * benchmark's history continues.
 * A job of an unknown version of that format still runs. It gets version 0, which the server may refuse.
 */
function metricsOf(
  { exitCode, durationMs, files }: BenchmarkIteration,
  { buildTime, fileSize, bmfVersion }: Measures,
): Output {
  const metrics = new Map<string, object>();
  // Omit the time of a failed build, because an early failure would be recorded as a fast build.
  if (buildTime !== null && exitCode === 0) {
    metrics.set(buildTime, { 'build-time': { value: Math.round(durationMs / 10) / 100 } });
  }
  const baseName = (path: string): string => path.slice(path.lastIndexOf('/') + 1);
  for (const { path, bytes } of fileSize ? files : []) {
    const isAmbiguous = files.some((other) => other.path !== path && baseName(other.path) === baseName(path));
    const name = benchmarkName(isAmbiguous ? path : baseName(path));
    metrics.set(name, { ...metrics.get(name), 'file-size': { value: bytes } });
  }
  const entries = [...metrics].map(([name, measures]) => [name, bmfVersion === 1 ? [{ measures }] : measures]);
  // Send `{}` rather than undefined if there are no metrics. Without an `output` field, the server would parse stdout.
  return metrics.size === 0 ? {} : { 'metrics.json': JSON.stringify(Object.fromEntries(entries)) };
}

function benchmarkName(text: string): string {
  let name = '';
  let bytes = 0;
  for (const character of text) {
    const code = character.codePointAt(0) ?? 0;
    bytes += [0, 0x80, 0x800, 0x1_0000].filter((first) => code >= first).length;
    if (bytes > MAX_NAME_BYTES) break;
    name += character;
  }
  return name;
}

/**
 * Defines the benchmark executor's tasks for the code that submits them. Both take `BenchmarkArgs` and return
 * `BenchmarkResult`.
 */

export { BENCHMARK_TASK, PREPARE_TASK } from '@reelhost/protocol/internal';

/** The `stage` that a benchmark reports in its progress once its first iteration has begun. */
export const RUNNING_STAGE = 'running';

export type BenchmarkImage = {
  /** An http or https URL. Only its origin counts. */
  readonly registry: string;
  readonly repository: string;
  readonly digest: string;
  /** A bearer token. Pass it as a secret of the job, which the broker never stores. */
  readonly token?: string | undefined;
};

export type BenchmarkArgs = {
  /** Shown by `reelhost jobs`. */
  readonly title?: string | undefined;
  readonly image: BenchmarkImage;
  /** Replaces the image's entrypoint. As in Docker, the image's cmd is then ignored too. */
  readonly entrypoint?: readonly string[] | undefined;
  readonly cmd?: readonly string[] | undefined;
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** The number of iterations, each of which gets a new container. Default 1. */
  readonly iterations?: number | undefined;
  /** Go on after a non-zero exit code. */
  readonly allowFailure?: boolean | undefined;
  /** The files to read after each iteration. A relative path starts at the image's working directory. */
  readonly files?: readonly string[] | undefined;
  /** Report the size of `files` without their text. */
  readonly sizesOnly?: boolean | undefined;
  /** The time limit of each iteration, from the start of its program. */
  readonly timeoutSec: number;
  /** All iterations together, including the setup of their containers, may take `timeoutSec` plus this. Default 0. */
  readonly graceSec?: number | undefined;
  readonly cpu: number;
  readonly memoryBytes: number;
  readonly diskBytes: number;
  readonly network?: boolean | undefined;
  /** The isolation that the job asks for, such as `firecracker`. */
  readonly sandbox?: string | undefined;
  readonly os?: string | undefined;
  /** `x86_64` or `aarch64`. */
  readonly architecture?: string | undefined;
};

/** The result of one iteration. Its texts are decoded as UTF-8, with U+FFFD for invalid bytes. */
export type BenchmarkIteration = {
  readonly exitCode: number;
  readonly stdout: string;
  /** Ends with a `reelhost:` line for each missing file and each text with invalid bytes. */
  readonly stderr: string;
  /** Whether the middle of stdout was replaced by a marker, to keep the result within its size limit. */
  readonly stdoutTruncated: boolean;
  /** From the start of the container to its exit. */
  readonly durationMs: number;
  /** The requested files that exist. Each `path` is exactly as given in the arguments. */
  readonly files: readonly { readonly path: string; readonly bytes: number; readonly text?: string }[];
};

/** The result of a benchmark. A failure before the first iteration fails the job instead. */
export type BenchmarkResult = {
  /** The iterations, including one that failed or was stopped. */
  readonly iterations: readonly BenchmarkIteration[];
  readonly failure?: { readonly code: string; readonly message: string };
  /** Set together with `failure`. It makes the broker list the job as failed, with `stderrTail` as the reason. */
  readonly exitCode?: number;
  readonly stderrTail?: string;
};

/**
 * Returns the id of the job that pulls a benchmark's image. Each hex digit is inverted on its own, so an abbreviated
 * benchmark id gives the abbreviated id of the pull job.
 */
export function pullIdOf(benchmarkId: string): string {
  return benchmarkId.replace(/[0-9a-f]/g, (digit) => (15 - Number.parseInt(digit, 16)).toString(16));
}

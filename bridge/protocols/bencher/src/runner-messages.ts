/** What a runner sends. */

export type Iteration = {
  readonly exit_code: number;
  readonly stdout?: string | undefined;
  readonly stderr?: string | undefined;
  /** File contents by path. If present, even empty, the server parses these and ignores stdout. */
  readonly output?: Readonly<Record<string, string>> | undefined;
};

/** Why a job has failed, for readers who may not see its output. A server before v0.6.25 ignores it. */
export type JobErrorCode = 'image_pull_refused' | 'job_timeout';

/** The last message of a job. The server does not judge exit codes: the runner must choose `failed`. */
export type Terminal =
  | { readonly event: 'completed'; readonly job: string; readonly results: readonly Iteration[] }
  | {
      readonly event: 'failed';
      readonly job: string;
      readonly results: readonly Iteration[];
      readonly error: string;
      readonly error_code?: JobErrorCode;
    }
  | { readonly event: 'canceled'; readonly job: string };

type PauseReason =
  | { readonly kind: 'maintenance'; readonly marker: boolean; readonly lock: boolean }
  | { readonly kind: 'other' };

/** Takes the place of `ready`. The server claims no job, and answers `no_job` when the poll ends. */
type Paused = {
  readonly event: 'paused';
  readonly reasons: readonly [PauseReason, ...PauseReason[]];
  /** RFC 3339. */
  readonly since: string;
  readonly poll_timeout: number;
};

/** No message has a `runner` field: the server answers any version but its own with `update` instead of a job. */
export type RunnerMessage =
  | { readonly event: 'ready'; readonly poll_timeout: number }
  | Paused
  | { readonly event: 'running' }
  | { readonly event: 'heartbeat' }
  | Terminal;

/** The text of the frame. Lone surrogates become U+FFFD, because the server cannot parse them. */
export function writeRunnerMessage(message: RunnerMessage): string {
  const sent = 'results' in message ? { ...message, results: message.results.map(withoutEmpty) } : message;
  return JSON.stringify(sent, (_key, value: unknown) =>
    typeof value === 'string' ? value.replace(/\p{Surrogate}/gu, '\ufffd') : value,
  );
}

/** The size that the server compares with its `request_body_max_bytes`. */
export function messageBytes(message: RunnerMessage): number {
  return Buffer.byteLength(writeRunnerMessage(message));
}

function withoutEmpty({ exit_code, stdout, stderr, output }: Iteration): Iteration {
  return { exit_code, stdout: stdout || undefined, stderr: stderr || undefined, output };
}

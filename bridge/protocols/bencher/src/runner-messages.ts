/** What a runner sends. */

export type Iteration = {
  readonly exit_code: number;
  readonly stdout?: string | undefined;
  readonly stderr?: string | undefined;
  /** File contents by path. If present, the server parses these and ignores stdout. */
  readonly output?: Readonly<Record<string, string>> | undefined;
};

/** The last message of a job. The server does not judge exit codes: the runner must choose `failed`. */
export type Terminal =
  | { readonly event: 'completed'; readonly job: string; readonly results: readonly Iteration[] }
  | { readonly event: 'failed'; readonly job: string; readonly results: readonly Iteration[]; readonly error: string }
  | { readonly event: 'canceled'; readonly job: string };

/** `ready` has no `runner` field: the server answers any version but its own with `update` instead of a job. */
export type RunnerMessage =
  | { readonly event: 'ready'; readonly poll_timeout: number }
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

/** Even an empty `output` would hide stdout. */
function withoutEmpty({ exit_code, stdout, stderr, output = {} }: Iteration): Iteration {
  return {
    exit_code,
    stdout: stdout || undefined,
    stderr: stderr || undefined,
    output: Object.keys(output).length === 0 ? undefined : output,
  };
}

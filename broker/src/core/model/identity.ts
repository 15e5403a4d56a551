/**
 * Computes the identities that distinguish executors. A name and a pid are not enough, because every container may have
 * a `worker-1` with pid 1. Two connections are the same executor only if both their identities and the `runtime_id` of
 * their `hello` are equal. An executor gets the first identity that applies:
 *
 *   i:INSTANCE_ID   The executor has sent a random instance id.
 *   p:PID:MARK      The broker has identified the executor's process on this host. MARK is that process's fingerprint.
 *   n               The `runtime_id` alone is taken to be unique. That applies if the id has a random part, as Tay's
 *                   default has. It also applies if an executor with the protocol extension `reelhost.1` sends no pid,
 *                   because the extension then requires a unique id.
 *   c:PID:NONCE     Only the connection identifies the executor. A later connection can take this identity over by
 *                   resuming one of its executions, whose ids are secret.
 */

/**
 * A process in the broker's PID namespace. `mark` is a fingerprint that distinguishes it from a later one with that
 * pid.
 */
export interface HostProcess {
  readonly pid: number;
  readonly mark: string;
}

/** The identifying fields of an executor's `hello`. Its `pid` may be that of another PID namespace. */
export interface Claims {
  readonly runtimeId: string;
  readonly pid: number | null;
  readonly instanceId: string | null;
  readonly extension: boolean;
}

/** At least 64 bits in hex, or a UUID. */
const RANDOM_PART = /[0-9a-f]{16}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}/i;

/** Computes an executor's identity. `nonce` must never be used again with this journal. */
export function identityOf(
  { runtimeId, pid, instanceId, extension }: Claims,
  found: HostProcess | null,
  nonce: string,
): string {
  if (instanceId !== null) return `i:${instanceId}`;
  if (found !== null) return `p:${found.pid}:${found.mark}`;
  return RANDOM_PART.test(runtimeId) || (extension && pid === null) ? 'n' : `c:${pid}:${nonce}`;
}

/**
 * Returns the instance id in an identity of the form `i:INSTANCE_ID`, and null for any other identity. An executor's
 * process tags the programs that it starts with this id. A suffix that begins with `/` is dropped, because it only
 * distinguishes the executors within that process.
 */
export function instanceIdOf(identity: string | null): string | null {
  return identity?.startsWith('i:') ? identity.slice(2).replace(/\/.*/s, '') : null;
}

/**
 * Whether two results of {@link identityOf} prove that two executors are the same process. They must be equal, and not
 * `n`, which means that only the runtime id identifies the executor. An equal runtime id is enough evidence to continue
 * a session, but not to end a job.
 */
export function isSameProcess(a: string | null, b: string): boolean {
  return a === b && b !== 'n';
}

/** Whether a connection that resumes an execution may take over the executor identity of an earlier connection. */
export function mayInherit(identity: string, earlier: string): boolean {
  return identity.startsWith('c:') && earlier.startsWith(identity.slice(0, identity.lastIndexOf(':') + 1));
}

/** The key that pins a session to an executor. Runtime ids cannot contain a NUL. */
export function pinKey(runtimeId: string, identity: string | null): string {
  return `${runtimeId}\0${identity}`;
}

/**
 * Decides how long a command that handles jobs waits for a running broker that is slow to reply, as on a slow disk. The
 * limit applies to the handshake and to each reply. It is shorter if the user gives `--timeout`, or once the host has
 * exited. It does not cover the command's own writes to the state directory, which can block without a limit or a
 * notice.
 */
import { MAX_DISK_WAIT_MS } from '@reelhost/protocol/internal';
import type { BrokerClient, ClientOptions } from '@reelhost/sdk';
import type { ReplyWaitOptions } from '@reelhost/sdk/internal';
import type { HostPaths } from '../../config/paths.js';
import { connect } from './connection.js';
import { isUpRunning, NOTE_AFTER_MS, noteBrokerError, noteBrokerWait, type WaitLimit } from './next-broker.js';

/** The timeout of a request while its command is stopping, or while the host is down and may be restarting. */
const SHORT_WAIT_MS = 30_000;
const POLL_MS = 1_000;
const LATE = "the host's broker is slow to answer, perhaps because of a busy disk";

export interface BrokerWait {
  /** Default: {@link MAX_DISK_WAIT_MS}. */
  readonly withinMs?: number | undefined;
  readonly waitLimit?: WaitLimit | undefined;
  /**
   * Minimum timeouts that apply even after `waitLimit` has run out, so that a command can still learn of a finished
   * job.
   */
  readonly least?: Pick<ClientOptions, 'connectTimeoutMs' | 'requestTimeoutMs'>;
  /** A signal that is aborted when the command is stopping, which shortens the wait. */
  readonly signal?: AbortSignal | undefined;
  /** Receives the notices about the wait. By default, they go to standard error. */
  readonly note?: ((text: string) => void) | undefined;
}

/**
 * Connects like `connect`, but keeps waiting for a slow broker as `BrokerWait` allows, and prints a notice if the wait
 * is long. It fails at once if nothing listens.
 * @throws BrokerError
 */
export function connectToSlowBroker(
  { socket, stateDir }: Pick<HostPaths, 'socket' | 'stateDir'>,
  command: string,
  options: ClientOptions,
  { withinMs = MAX_DISK_WAIT_MS, waitLimit, least, signal, note }: BrokerWait,
): Promise<BrokerClient> {
  const limitMs = (waitedMs: number, minMs = 0): number =>
    Math.min(withinMs, Math.max(minMs, waitedMs + Math.ceil(waitLimit?.leftMs() ?? withinMs)));
  const connectTimeoutMs = limitMs(0, least?.connectTimeoutMs);
  const notify = (): void => noteBrokerWait(LATE, note);
  const settings: ClientOptions & ReplyWaitOptions = {
    ...options,
    connectOnce: true,
    connectTimeoutMs,
    requestTimeoutMs: POLL_MS,
    keepsWaiting: (waitedMs, isConnected) => {
      if (waitedMs >= limitMs(waitedMs, least?.requestTimeoutMs)) return false;
      if (signal?.aborted || (!isConnected && !isUpRunning(stateDir))) return waitedMs < SHORT_WAIT_MS;
      if (waitedMs < NOTE_AFTER_MS) return true;
      if (!isConnected) noteBrokerError(stateDir, note);
      notify();
      return true;
    },
  };
  const timer = connectTimeoutMs > NOTE_AFTER_MS ? setTimeout(notify, NOTE_AFTER_MS) : undefined;
  return connect(socket, command, settings).finally(() => clearTimeout(timer));
}

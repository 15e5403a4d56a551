/**
 * How long a job command waits for a broker that lives but is late, as it is on a slow disk. The limit applies to the
 * handshake and to each reply. A user's own `--timeout` shortens it, and so does the end of the host.
 */
import { MAX_DISK_WAIT_MS } from '@reelhost/protocol/internal';
import type { BrokerClient, ClientOptions } from '@reelhost/sdk';
import type { ReplyPatience } from '@reelhost/sdk/internal';
import type { HostPaths } from '../config/paths.js';
import { codeOf, connect } from './connection.js';
import { isUpRunning, NOTE_AFTER_MS, noteBrokerWait, type WaitLimit } from './next-broker.js';

/** How long a request waits without a host, which may just be starting again. */
const NO_HOST_WITHIN_MS = 30_000;
/** Even the shortest `--timeout` leaves time to learn that a job has ended already. */
const LEAST_WAIT_MS = 4_000;
const LOOK_EVERY_MS = 1_000;
const LATE = "the host's broker is slow to answer, perhaps because of a busy disk";

export interface BrokerWait {
  /** Default: {@link MAX_DISK_WAIT_MS}. */
  readonly withinMs?: number | undefined;
  readonly waitLimit?: WaitLimit | undefined;
  /** Default: a line on standard error. */
  readonly note?: ((text: string) => void) | undefined;
}

/** Like `connect`, but it fails at once if nothing listens. @throws BrokerError */
export function connectPatiently(
  { socket, stateDir }: Pick<HostPaths, 'socket' | 'stateDir'>,
  command: string,
  options: ClientOptions,
  { withinMs = MAX_DISK_WAIT_MS, waitLimit, note }: BrokerWait,
): Promise<BrokerClient> {
  const limitMs = (waitedMs: number): number =>
    Math.min(withinMs, Math.max(LEAST_WAIT_MS, waitedMs + Math.ceil(waitLimit?.leftMs() ?? withinMs)));
  const tell = (): void => noteBrokerWait(LATE, note);
  const settings: ClientOptions & ReplyPatience = {
    ...options,
    connectOnce: true,
    connectTimeoutMs: limitMs(0),
    requestTimeoutMs: LOOK_EVERY_MS,
    keepsWaiting: (waitedMs, isConnected) => {
      if (waitedMs >= limitMs(waitedMs)) return false;
      if (!isConnected && !isUpRunning(stateDir)) return waitedMs < NO_HOST_WITHIN_MS;
      if (waitedMs >= NOTE_AFTER_MS) tell();
      return true;
    },
  };
  const timer = limitMs(0) > NOTE_AFTER_MS ? setTimeout(tell, NOTE_AFTER_MS) : undefined;
  return connect(socket, command, settings).finally(() => clearTimeout(timer));
}

/** Turns the end of a wait that `--timeout` has cut short into that flag's error. Any other error stays as it is. */
export function asTimedOut(error: unknown, waitLimit: WaitLimit | undefined): unknown {
  const isLate = codeOf(error) === 'connect_timeout' || codeOf(error) === 'request_timeout';
  // A timer may fire a moment early.
  return isLate && waitLimit !== undefined && waitLimit.leftMs() < LOOK_EVERY_MS ? waitLimit.timedOut(LATE) : error;
}

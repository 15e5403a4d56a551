/** Connects a command to a broker, and reads the broker's state. */

import { stateDirOf } from '@reelhost/daemon/contracts/state-dir';
import { INSPECT_READERS, type InspectReplies, isOlderThan } from '@reelhost/protocol/internal';
import { BrokerClient, BrokerError, type ClientOptions, type InspectQuery } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { olderHostError } from './older-host.js';

/**
 * Connects to a broker. `command` names the client in the broker's log, and decides who counts as the submitter of its
 * jobs (see `submitterOf`). By default, the client logs nothing.
 * @throws BrokerError
 */
export function connect(socketPath: string, command: string, options: ClientOptions): Promise<BrokerClient> {
  return BrokerClient.connect({ socketPath, software: `reelhost ${command}`, onEvent: () => undefined, ...options });
}

/** The code of a `BrokerError`; undefined for any other error. */
export function codeOf(error: unknown): string | undefined {
  return error instanceof BrokerError ? error.code : undefined;
}

/** Whether the broker is older than 0.3.0. Such a broker may still be running after an upgrade. */
export function isEarlierRelease({ terms }: BrokerClient): boolean {
  return isOlderThan(terms.brokerVersion, '0.3');
}

/** Rejects a broker before 0.4.0, which would ignore or not know `feature`. @throws CommandError unhealthy */
export function requireCurrentRelease({ terms }: BrokerClient, feature: string): void {
  if (isOlderThan(terms.brokerVersion, '0.4')) throw olderHostError(feature);
}

/**
 * Returns the host's state directory.
 * @throws CommandError if the broker speaks Tay's protocol but is not reelhost's
 */
export function requireStateDir({ terms }: BrokerClient): string {
  const stateDir = stateDirOf(terms);
  if (stateDir === undefined) throw new CommandError(ExitCode.unhealthy, 'this broker is not a reelhost broker');
  return stateDir;
}

/** The subset of a broker client that is needed to read the broker's state. */
export type Broker = Pick<BrokerClient, 'inspect'> & Partial<Pick<BrokerClient, 'terms'>>;

/** Reads one page of the broker's state, and coerces the reply to its declared type. @throws BrokerError */
export async function inspect<What extends keyof InspectReplies>(
  client: Broker,
  what: What,
  query?: InspectQuery,
): Promise<{ readonly data: InspectReplies[What]; readonly nextCursor: string | null }> {
  const { data, nextCursor } = await client.inspect(what, query);
  return { data: INSPECT_READERS[what](data) as InspectReplies[What], nextCursor };
}

/** Every page of a list. @throws BrokerError */
export async function* inspectPages<What extends keyof InspectReplies>(
  client: Broker,
  what: What,
  query?: InspectQuery,
): AsyncGenerator<InspectReplies[What]> {
  for (let cursor: string | null | undefined; cursor !== null; ) {
    const page = await inspect(client, what, { ...query, cursor });
    yield page.data;
    cursor = page.nextCursor;
  }
}

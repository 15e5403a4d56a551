/** Connects a command to a broker, and reads the broker's state. */

import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { INSPECT_READERS, type InspectReplies } from '@reelhost/protocol/internal';
import { BrokerClient, BrokerError, type ClientOptions, type InspectQuery } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { printNotice } from '../../terminal/terminal.js';
import { isUpAlive, readUpStatus } from '../state-dir/status-file.js';
import { HostTooOld, isTooOld, lacksCurrentRelease, missingFeatureError } from './older-host.js';

/**
 * Connects like {@link connectToAnyRelease}, but refuses a host that is too old. If such a host answers a reconnect,
 * this prints the refusal and closes the client.
 * @throws BrokerError, HostTooOld
 */
export async function connect(socketPath: string, command: string, options: ClientOptions): Promise<BrokerClient> {
  let client: BrokerClient | undefined;
  const onEvent: ClientOptions['onEvent'] = (event, fields) => {
    if (event !== 'client.connected' || !isTooOld(client?.terms.brokerVersion)) return options.onEvent?.(event, fields);
    printNotice(new HostTooOld(client?.terms.brokerVersion).message);
    void client?.close();
  };
  client = await connectToAnyRelease(socketPath, command, { ...options, onEvent });
  if (!isTooOld(client.terms.brokerVersion)) return client;
  await client.close();
  throw new HostTooOld(client.terms.brokerVersion);
}

/**
 * Connects to a broker. `command` names the client in the broker's log, and decides who counts as the submitter of its
 * jobs (see `submitterOf`). By default, the client logs nothing.
 * @throws BrokerError
 */
export function connectToAnyRelease(
  socketPath: string,
  command: string,
  options: ClientOptions,
): Promise<BrokerClient> {
  return BrokerClient.connect({ socketPath, software: `reelhost ${command}`, onEvent: () => undefined, ...options });
}

/** The code of a `BrokerError`; undefined for any other error. */
export function codeOf(error: unknown): string | undefined {
  return error instanceof BrokerError ? error.code : undefined;
}

/**
 * Rejects a host of the previous release, which would ignore or not know `feature`. Call it before anything changes.
 * @param feature a flag or a singular noun phrase, such as "changing a priority"
 * @throws CommandError unhealthy, also if the broker is not reelhost's
 */
export function requireCurrentRelease({ terms }: Pick<BrokerClient, 'terms'>, feature: string): void {
  const running = terms.brokerVersion;
  if (running === undefined) throw new CommandError(ExitCode.unhealthy, `${feature} needs a reelhost broker`);
  if (lacksCurrentRelease(running)) throw missingFeatureError(running, feature);
  // Check `up` too. If it has restarted its broker since the upgrade, the broker is newer than the rest of the host.
  const stateDir = stateDirOf(terms);
  const up = stateDir === undefined ? null : readUpStatus(stateDir);
  if (up === null || !isUpAlive(up)) return;
  if (up.version === undefined) throw new HostTooOld();
  if (lacksCurrentRelease(up.version)) throw missingFeatureError(up.version, feature);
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

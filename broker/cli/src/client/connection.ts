/** How every command connects to a broker. */
import { BrokerClient, BrokerError, type ClientOptions } from '@reelhost/sdk';

/** `command` names the client in the broker's log. The client itself logs nothing. @throws BrokerError */
export function connect(socketPath: string, command: string, options: ClientOptions): Promise<BrokerClient> {
  return BrokerClient.connect({ socketPath, software: `reelhost ${command}`, onEvent: () => undefined, ...options });
}

/** The code of a `BrokerError`; undefined for any other error. */
export function codeOf(error: unknown): string | undefined {
  return error instanceof BrokerError ? error.code : undefined;
}

/**
 * Locates the credentials that `reelhost join` stores for a sender. Each gateway has a private folder below `senders/`,
 * beside the configuration. The folder is named after the gateway's origin, so a token is never offered to another
 * scheme, host or port.
 */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** The files for one gateway. */
export interface SenderFiles {
  readonly folder: string;
  readonly tokenFile: string;
  readonly caFile: string;
}

/** The advice for an error that says that this host has no token for a gateway. */
export const HOW_TO_JOIN = 'run the line that "reelhost gateway invite --sender NAME" prints';

/** Returns why work cannot be sent to this address, worded to follow the name of its key or flag. */
export function gatewayProblem(gateway: string): string | undefined {
  const url = URL.canParse(gateway) ? new URL(gateway) : undefined;
  if (url && /^https?:$/.test(url.protocol) && `${url.username}${url.password}${url.search}${url.hash}` === '')
    return undefined;
  return 'must be an address such as https://gateway.example.com, without a password or query';
}

/**
 * Returns the paths of the sender's token and CA certificate for a gateway, whether or not the files exist. `config` is
 * the configuration file's path, which need not exist either.
 */
export function senderFiles(config: string, { origin }: URL): SenderFiles {
  const folder = join(dirname(config), 'senders', origin.replace('://', '_'));
  return { folder, tokenFile: join(folder, 'token'), caFile: join(folder, 'authority.pem') };
}

/**
 * Returns the paths of the token and the CA certificate that `join` has stored for a gateway. A path is undefined if
 * its file does not exist, and both are if this host has not joined that gateway as a sender.
 */
export function storedCredential(
  config: string,
  gateway: string | undefined,
): { readonly tokenFile: string | undefined; readonly caFile: string | undefined } {
  const files = gateway !== undefined && URL.canParse(gateway) ? senderFiles(config, new URL(gateway)) : undefined;
  if (files === undefined || !existsSync(files.tokenFile)) return { tokenFile: undefined, caFile: undefined };
  return { tokenFile: files.tokenFile, caFile: existsSync(files.caFile) ? files.caFile : undefined };
}

/** The origins of the gateways that this host has joined as a sender. */
export function joinedGateways(config: string): string[] {
  let names: string[];
  try {
    names = readdirSync(join(dirname(config), 'senders'));
  } catch {
    return [];
  }
  const origins = names.map((name) => name.replace('_', '://'));
  return origins.filter((origin) => storedCredential(config, origin).tokenFile !== undefined).sort();
}

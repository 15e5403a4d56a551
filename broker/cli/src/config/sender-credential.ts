/**
 * What `reelhost join` keeps for a sender: a private folder for each gateway below `senders/`, beside the configuration. A
 * folder is named after its gateway's origin, so a token is never offered to another scheme, host or port.
 */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** The files for one gateway. */
export interface SenderFiles {
  readonly folder: string;
  readonly tokenFile: string;
  readonly caFile: string;
}

/** Follows "… has no token for this gateway". */
export const HOW_TO_JOIN = 'run the line that "reelhost gateway invite --sender NAME" prints';

/** Whether or not they exist. @param config the path of the configuration, which need not exist either */
export function senderFiles(config: string, { origin }: URL): SenderFiles {
  const folder = join(dirname(config), 'senders', origin.replace('://', '_'));
  return { folder, tokenFile: join(folder, 'token'), caFile: join(folder, 'authority.pem') };
}

/** Those of the files that exist. Both are undefined unless this host has joined the gateway as a sender. */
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

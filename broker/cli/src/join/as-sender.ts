/**
 * Implements `reelhost join URL CODE` for a sender's code, which stores only a token and the gateway's CA.
 *
 * The token is on the disk before the gateway gets its hash, and replaces an earlier one only after the gateway has
 * accepted it. So the command may be repeated after any failure, and a wrong code does not destroy a working token.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { hashOfToken, newSenderToken, SENDER_ID, SENDER_PAIR_PATH, senderIdOf } from '@reelhost/daemon/gateway/senders';
import { z } from 'zod';
import { callGateway } from '../client/connect/gateway-call.js';
import { senderFiles, storedCredential } from '../config/sender-credential.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { printJson, printNotice } from '../terminal/terminal.js';
import { invitationOf, knownRunner } from './by-invitation.js';
import { configuredBridge, type JoinRequest, readAuthority } from './joining.js';
import { findAuthority, refusal } from './pair.js';

const text = z.string().min(1).max(1_000);
const Invited = z.object({ senderId: z.string().regex(SENDER_ID) });
const Paired = Invited.extend({ name: text, orgId: text });
/** After these errors, `join` does not try the code as a runner's code, which would only use up another attempt. */
const FINAL = z.object({
  error: z.enum(['unknown_code', 'code_expired', 'sender_revoked', 'too_many_tries', 'database_unavailable']),
});

export interface SenderInvitation {
  readonly code: string;
  readonly senderId: string;
  /** The gateway's private CA certificate, in PEM format. */
  readonly ca: string | undefined;
}

/**
 * Asks the gateway whether a code invites a sender, without using the code up.
 * @returns undefined for a runner's code, and at a gateway without senders
 * @throws CommandError that says what to do
 */
export async function senderInvitation(
  request: JoinRequest,
  words: readonly string[],
): Promise<SenderInvitation | undefined> {
  const { url: gateway } = request;
  const { code, fingerprint } = invitationOf(words);
  try {
    const isPinned = fingerprint !== '' && gateway.protocol === 'https:';
    const ca = isPinned ? await findAuthority(gateway, fingerprint) : readAuthority(await knownAuthority(request));
    const { status, said } = await callGateway(new URL(SENDER_PAIR_PATH, gateway), 'POST', { ca }, { code });
    if (FINAL.safeParse(said).success) throw refusal(gateway, status, said);
    const senderId = status === 200 ? Invited.safeParse(said).data?.senderId : undefined;
    return senderId === undefined ? undefined : { code, senderId, ca };
  } catch (cause) {
    // The check of the code has failed, so the code may still be a runner's. If the configuration would prevent joining
    // as a runner, report that too, and use its exit code. Checking the configuration needs no gateway.
    await knownRunner(request).catch((problem: unknown) => {
      if (!(problem instanceof CommandError)) throw problem;
      const message = `${(cause as Error).message}\nIf the code invites a runner, also: ${problem.message}`;
      throw new CommandError(problem.code, message, { cause });
    });
    throw cause;
  }
}

async function knownAuthority({ caFile, places, url, replace }: JoinRequest): Promise<string | undefined> {
  if (caFile !== undefined) return caFile;
  // Ignore errors, because a configuration with a `[[task]]` or `[[watch]]` for this gateway may be invalid until
  // `join` has stored the sender's token.
  const bridge = replace ? undefined : await configuredBridge(places).catch(() => undefined);
  const isSame = bridge?.gateway !== undefined && new URL(bridge.gateway).origin.replace(/^ws/, 'http') === url.origin;
  return (isSame ? bridge.ca_file : undefined) ?? storedCredential(places.config, url.origin).caFile;
}

/** @throws CommandError that says what to do */
export async function joinAsSender(
  { places, url: gateway, say }: JoinRequest,
  { code, senderId, ca }: SenderInvitation,
  options: { readonly json?: boolean; readonly service?: boolean },
): Promise<number> {
  const { folder, tokenFile, caFile } = senderFiles(places.config, gateway);
  const pendingFile = `${tokenFile}.pending`;
  makePrivateFolder(folder);
  const stored = tokenOf(senderId, tokenFile);
  const token = stored ?? tokenOf(senderId, pendingFile) ?? newSenderToken(senderId);
  if (stored === undefined) writeWhole(pendingFile, `${token}\n`);
  const body = { code, tokenHash: hashOfToken(token) };
  const { status, said } = await callGateway(new URL(SENDER_PAIR_PATH, gateway), 'POST', { ca }, body);
  const paired = status === 200 ? Paired.safeParse(said).data : undefined;
  if (paired === undefined) throw refusal(gateway, status, said);
  const isReplaced = stored === undefined && existsSync(tokenFile);
  if (ca !== undefined) writeWhole(caFile, ca);
  // Write the token again instead of renaming the pending file, because a concurrent `join` may have written its own
  // token to that file.
  writeWhole(tokenFile, `${token}\n`);
  rmSync(pendingFile, { force: true });

  const { name, orgId } = paired;
  say(`This host is the sender "${name}" of ${gateway.host}, in organisation "${orgId}".`);
  say(`Its token is in ${tokenFile}${isReplaced ? ', in place of the earlier one' : ''}. Keep it secret.`);
  if (ca !== undefined) say(`The gateway's CA is in ${caFile}.`);
  say(`To send work, write gateway = "${gateway.origin}" in a [[task]] or a [[watch]], or pass --gateway to "run".`);
  if (options.service === true) printNotice('! A sender needs no service, so --service installed none.');
  if (options.json === true) {
    printJson({
      schema: 'reelhost.sender-join/1',
      gateway: gateway.origin,
      senderId,
      /** The name that the operator gave in the invitation. */
      name,
      /** The organisation whose runners do its work. */
      orgId,
      /** The file with the bearer token, for a program that uses the engine client. */
      tokenFile,
      /** The gateway's private CA. Null if it needs none. */
      caFile: ca === undefined ? null : caFile,
    });
  }
  return ExitCode.done;
}

/** The token in this file, if an earlier run has made it for the same invitation. */
function tokenOf(senderId: string, file: string): string | undefined {
  const token = existsSync(file) ? readFileSync(file, 'utf8').trim() : '';
  return senderIdOf(token) === senderId ? token : undefined;
}

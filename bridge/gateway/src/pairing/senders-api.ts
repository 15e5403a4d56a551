/**
 * Serves the routes for senders: the operator invites, lists and revokes them, and they join through the public route.
 */
import { randomBytes } from 'node:crypto';
import { lettersOf } from '@reelhost/daemon/gateway/pairing';
import type { Context } from '../context.js';
import { time } from '../fleet/views.js';
import { bad } from '../http/body-fields.js';
import { type HttpAnswer, HttpError, type HttpRequest, json, textOfPath } from '../http/http-answer.js';
import { textOf } from '../jobs/job-requests.js';
import type { Senders } from '../senders/senders.js';
import type { StoredSender } from '../store/senders.js';
import { hashOfCode, unknownCode } from './codes.js';

const NAME = /^[\p{L}\p{N}][\p{L}\p{M}\p{N}_.@-]{0,63}$/u;

/** Stores the invitation of a sender. @throws {HttpError} 400, or 409 if the name is taken */
export async function inviteSender(
  { store }: Context,
  name: unknown,
  { codeHash, orgId, expiresAt }: { readonly codeHash: string; readonly orgId: string; readonly expiresAt: number },
): Promise<void> {
  if (typeof name !== 'string' || !NAME.test(name)) {
    throw bad(
      'the name of a sender has up to 64 letters, digits, "_", ".", "@" and "-", and begins with a letter or digit',
    );
  }
  const id = lettersOf(randomBytes(16)).toLowerCase();
  if (await store.senders.invite({ id, name, orgId }, codeHash, expiresAt)) return;
  const advice = `choose another name, or first run: reelhost gateway revoke ${name}`;
  throw new HttpError(409, 'sender_exists', `a sender "${name}" has joined already; ${advice}`);
}

/**
 * Looks up a sender's invitation, and redeems it if the body has a `tokenHash`. Returns undefined if the code invites a
 * runner.
 * @throws {HttpError}
 */
export async function pairSender({ store, clock }: Context, { body = {} }: HttpRequest): Promise<object | undefined> {
  const codeHash = hashOfCode(textOf(body, 'code')) ?? '';
  const tokenHash = body['tokenHash'] === undefined ? undefined : textOf(body, 'tokenHash');
  if (tokenHash !== undefined) {
    if (!/^[0-9a-f]{64}$/.test(tokenHash)) throw bad('tokenHash must be a SHA-256 in lower-case hex');
    await store.senders.accept(codeHash, tokenHash, clock.now());
  }
  const sender = await store.senders.invitedBy(codeHash);
  if (sender === undefined) {
    if ((await store.devices.invitedTo(codeHash)) !== undefined) return undefined;
    throw unknownCode();
  }
  if (sender.revokedAt !== null) throw gone('sender_revoked', 'this sender was revoked; ask for a new invitation');
  if (sender.tokenHash === null && sender.expiresAt <= clock.now())
    throw gone('code_expired', 'the invitation has expired; ask for a new one');
  if (tokenHash === undefined) return { senderId: sender.id };
  if (sender.tokenHash !== tokenHash) {
    const advice = 'ask the operator to revoke that sender and to invite you again';
    throw gone('code_used', `another host has used this invitation; ${advice}`);
  }
  return { senderId: sender.id, name: sender.name, orgId: sender.orgId };
}

function gone(code: string, message: string): HttpError {
  return new HttpError(410, code, message);
}

/** `GET /senders` */
export async function listSenders({ store }: Context): Promise<HttpAnswer> {
  return json(200, { senders: (await store.senders.list()).map(senderView) });
}

/**
 * Serves `DELETE /senders/{id}`, which revokes a sender but keeps it in the list of senders. Other replicas learn of
 * the revocation within a second.
 */
export async function revokeSender(
  { store, clock, log, senders }: Context & { readonly senders: Senders },
  encodedId: string,
): Promise<HttpAnswer> {
  const sender = await store.senders.revoke(textOf({ id: textOfPath(encodedId) }, 'id'), clock.now());
  if (sender === undefined) throw new HttpError(404, 'sender_not_found', 'there is no such sender');
  log('info', 'sender.revoked', { senderId: sender.id, name: sender.name });
  await senders.look();
  return json(200, senderView(sender));
}

function senderView({ id, name, orgId, expiresAt, joinedAt, revokedAt }: StoredSender): object {
  const invitedUntil = joinedAt === null ? time(expiresAt) : null;
  return { senderId: id, name, orgId, invitedUntil, joinedAt: time(joinedAt), revokedAt: time(revokedAt) };
}

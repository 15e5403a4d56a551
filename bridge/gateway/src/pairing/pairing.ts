/**
 * Creates invitations, and pairs the devices that redeem them. The devices' route is public, so it checks the rate
 * limit, the fields, the host name, the clock and the signature before it queries the database.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { PAIR_PATH, type PairAnswer, pairingText } from '@reelhost/daemon/gateway/pairing';
import { SENDER_PAIR_PATH } from '@reelhost/daemon/gateway/senders';
import { shellWord } from '@reelhost/protocol/internal';
import { gatewayHostOf, HELLO_SKEW_SEC } from '@reelhost/reelbolt-protocol';
import { isSigned, publicKeyOf } from '../auth/credentials.js';
import type { Context } from '../context.js';
import type { FileStore } from '../files/index.js';
import { time } from '../fleet/views.js';
import type { AddressOf } from '../http/client-address.js';
import { type HttpAnswer, HttpError, type HttpRequest, json, readRequest } from '../http/http-answer.js';
import { textOf } from '../jobs/job-requests.js';
import { deviceIdOf, hashOfCode, inGroups, newCode, unknownCode } from './codes.js';
import { inviteSender, pairSender } from './senders-api.js';
import { Tries } from './tries.js';

/** The organisation that applies if a request names none. */
const ONLY_ORG = 'default';
const MAX_BODY_BYTES = 4_096;

/** This gateway's host names and file store. */
export interface Self {
  readonly publicHosts: ReadonlySet<string>;
  readonly files: FileStore | undefined;
}

export interface InviteParts extends Context {
  readonly publicUrl: () => string;
  /** The fingerprint of the private CA that signed the gateway's certificate, or empty. */
  readonly fingerprint: string;
}

/** `POST /invitations` of the internal API. It invites a runner, or with `sender` a sender of that name. */
export async function invite(parts: InviteParts, { body = {} }: HttpRequest): Promise<HttpAnswer> {
  const { store, clock, limits, publicUrl, fingerprint } = parts;
  const { sender } = body;
  const orgId = body['orgId'] === undefined ? ONLY_ORG : textOf(body, 'orgId');
  const code = newCode();
  const expiresAt = clock.now() + limits.invitationMs;
  const codeHash = hashOfCode(code) ?? '';
  if (sender === undefined) await store.devices.invite(codeHash, orgId, expiresAt);
  else await inviteSender(parts, sender, { codeHash, orgId, expiresAt });
  const gateway = publicUrl();
  const joinCode = inGroups(code + fingerprint);
  const command = `reelhost join ${shellWord(gateway)} ${joinCode}`;
  return json(201, { code: inGroups(code), joinCode, orgId, expiresAt: time(expiresAt), gateway, command, sender });
}

/** Serves the public pairing routes for devices and senders. */
export class Pairing {
  readonly #tries: Tries;

  constructor(
    private readonly parts: Context & { readonly addressOf: AddressOf },
    private readonly self: Self,
  ) {
    this.#tries = new Tries(parts.limits.maxPairingTriesPerAddress, parts.limits.maxPairingTries);
  }

  /** Pairs the device that sends the request. @throws {HttpError} */
  async answer(request: IncomingMessage, response: ServerResponse): Promise<HttpAnswer> {
    return await this.#counted(PAIR_PATH, request, response, async (read, address) => {
      const answer = await this.#pair(read, request.headers.host ?? '');
      this.parts.log('info', 'device.paired', { ...answer, address });
      return json(200, answer);
    });
  }

  /**
   * Serves the senders' pairing route: checks that the code invites a sender, and pairs that sender if the request has
   * a `tokenHash`.
   * @throws {HttpError}
   */
  async answerSender(request: IncomingMessage, response: ServerResponse): Promise<HttpAnswer> {
    return await this.#counted(SENDER_PAIR_PATH, request, response, async (read, address) => {
      const answer = await pairSender(this.parts, read);
      // Return the error instead of throwing it, so that it does not count towards the limit of wrong codes. `reelhost
      // join` tries every code on this route first, including a runner's.
      if (answer === undefined) return new HttpError(409, 'runner_invitation', 'this code invites a runner').answer;
      if ('name' in answer) this.parts.log('info', 'sender.paired', { ...answer, address });
      return json(200, answer);
    });
  }

  /**
   * Reads a pairing request and passes it to `attempt`. The request counts towards the rate limits for wrong codes if
   * `attempt` throws an {@link HttpError}.
   */
  async #counted(
    path: string,
    request: IncomingMessage,
    response: ServerResponse,
    attempt: (read: HttpRequest, address: string) => Promise<HttpAnswer>,
  ): Promise<HttpAnswer> {
    const { clock, log } = this.parts;
    if (request.method !== 'POST') throw new HttpError(405, 'method_not_allowed', `${path} takes POST`);
    const address = this.parts.addressOf(request);
    const forget = this.#tries.take(address, clock.now());
    const read = await readRequest(request, response, MAX_BODY_BYTES);
    try {
      const answer = await attempt(read, address);
      forget();
      return answer;
    } catch (cause) {
      if (cause instanceof HttpError) log('warn', 'pairing.refused', { code: cause.code, address });
      else forget();
      throw cause;
    }
  }

  async #pair({ body = {} }: HttpRequest, dialled: string): Promise<PairAnswer> {
    const { store, clock } = this.parts;
    const typed = textOf(body, 'code');
    const name = textOf(body, 'name');
    const ts = textOf(body, 'ts');
    const publicKey = keyOf(textOf(body, 'publicKey'));
    const host = this.#ownName(dialled);
    const skewSec = Math.round((Date.parse(ts) - clock.now()) / 1_000);
    if (!(Math.abs(skewSec) <= HELLO_SKEW_SEC)) {
      throw new HttpError(400, 'clock_skew', `the host's clock is off by ${Math.abs(skewSec)} s; correct it`);
    }
    if (!isSigned(pairingText(typed, ts, host), textOf(body, 'sig'), publicKey)) {
      throw new HttpError(400, 'wrong_signature', 'the signature does not match the public key');
    }
    const hash = hashOfCode(typed);
    const orgId = hash === undefined ? undefined : await store.devices.invitedTo(hash);
    if (hash === undefined || orgId === undefined) {
      if ((await store.senders.invitedBy(hash ?? '')) === undefined) throw unknownCode();
      const advice = 'to join as a sender, run: reelhost join URL CODE';
      throw new HttpError(409, 'sender_invitation', `this code invites a sender, not a runner; ${advice}`);
    }
    const device = { deviceId: deviceIdOf(publicKey, orgId), publicKey, name };
    const outcome = await store.devices.accept(hash, device, clock.now());
    if (outcome !== 'paired') throw new HttpError(410, outcome, REFUSALS[outcome]);
    return { deviceId: device.deviceId, orgId, filesAt: await this.#filesAt() };
  }

  /**
   * Returns the host name that the device dialled, and throws if it is not one of this gateway's. The device's hellos
   * would fail the same check later, so this reports a wrong name already at pairing.
   */
  #ownName(dialled: string): string {
    const host = URL.canParse(`ws://${dialled}`) ? gatewayHostOf(dialled) : '';
    if (this.self.publicHosts.has(host)) return host;
    const advice = 'start it with --public-host, or make its proxy forward the Host header';
    throw new HttpError(421, 'unknown_host', `"${host}" is not a configured hostname of this gateway; ${advice}`);
  }

  async #filesAt(): Promise<string | null> {
    const url = await this.self.files?.presign({ method: 'GET', key: 'x' });
    return url === undefined ? null : new URL(url).origin;
  }
}

const REFUSALS = {
  code_expired: 'the invitation has expired; ask for a new one',
  code_used: 'another host has used this invitation; ask for a new one. To see which host: reelhost gateway devices',
  device_revoked: 'this host was revoked; ask for a new invitation',
} as const;

function keyOf(text: string): string {
  try {
    return publicKeyOf(text);
  } catch (cause) {
    throw new HttpError(400, 'bad_request', (cause as Error).message);
  }
}

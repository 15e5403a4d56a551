/**
 * Authenticates senders, and carries out revocations. A replica caches a valid token for a few seconds, so that most
 * requests need no query, and polls the revocations once a second. If the database cannot be read, the cache expires,
 * and then no sender's token is accepted.
 */
import { hashOfToken, SENDER_ID, senderIdOf } from '@reelhost/daemon/gateway/senders';
import { isSameSecret } from '../auth/same-secret.js';
import type { Context } from '../context.js';
import { HttpError } from '../http/http-answer.js';
import type { JobsInHand } from '../jobs/jobs-in-hand.js';
import type { Sender } from '../store/senders.js';

/** The `cancel.why` of a revoked sender's jobs, and the error code of its requests. */
export const SENDER_REVOKED = 'sender_revoked';
const REMEMBERED_MS = 5_000;
const REMEDY = 'ask for a new invitation (reelhost gateway invite --sender NAME), and join again';

/** A sender whose token was checked a moment ago. */
export interface Caller extends Sender {
  readonly tokenHash: string;
  readonly checkedAt: number;
  /**
   * A cache of the jobs and sessions that are known to belong to the sender, as `jobs/<id>` and `sessions/<id>`. It
   * starts empty whenever the token is checked against the database.
   */
  readonly owned: Set<string>;
}

export class Senders {
  /** The recently authenticated senders, by the hash of their token. */
  readonly #checked = new Map<string, Caller>();
  readonly #revoked = new Set<string>();
  /** The ids of the senders whose token was checked since the last {@link look}. A request waits for no write. */
  readonly #seen = new Set<string>();

  constructor(private readonly parts: Context & { readonly jobsInHand: JobsInHand }) {}

  /**
   * Authenticates a sender. Returns undefined if the token does not have the form of a sender's.
   * @throws {HttpError} 401
   * @throws {DatabaseAway}
   */
  async identify(token: string): Promise<Caller | undefined> {
    const id = senderIdOf(token);
    if (id === undefined) return undefined;
    const hash = hashOfToken(token);
    return await this.confirm(this.#checked.get(hash) ?? (await this.#check(id, hash)));
  }

  /** Checks that a sender who was identified earlier is still accepted. @throws {HttpError} 401 @throws {DatabaseAway} */
  async confirm(known: Caller): Promise<Caller> {
    // Use the absolute difference, because the clock may have been set back since the token was checked.
    const isFresh = Math.abs(this.parts.clock.now() - known.checkedAt) < REMEMBERED_MS;
    const caller = isFresh ? known : await this.#check(known.id, known.tokenHash);
    if (this.#revoked.has(caller.id)) throw revokedError(caller);
    return caller;
  }

  async #check(id: string, hash: string): Promise<Caller> {
    const { store, clock } = this.parts;
    const checkedAt = clock.now();
    const stored = SENDER_ID.test(id) ? await store.senders.read(id) : undefined;
    if (stored?.tokenHash == null || !isSameSecret(hash, stored.tokenHash)) {
      throw new HttpError(401, 'sender_unknown', `no sender of this gateway has this token; ${REMEDY}`);
    }
    if (stored.revokedAt !== null) throw revokedError(stored);
    const caller = { id, name: stored.name, orgId: stored.orgId, tokenHash: hash, checkedAt, owned: new Set<string>() };
    this.#checked.set(hash, caller);
    this.#seen.add(id);
    return caller;
  }

  /**
   * Reads the revoked senders from the database, and cancels their jobs, including any that a replica accepted before
   * it learned of the revocation. Then stores which senders this replica has seen.
   * @throws {DatabaseAway}
   */
  async look(): Promise<void> {
    const revoked = await this.parts.store.senders.revoked();
    for (const { id } of revoked) this.#revoked.add(id);
    for (const { id, hasJobs } of revoked) if (hasJobs) await this.#cancelJobs(id);
    const seen = [...this.#seen];
    this.#seen.clear();
    await this.parts.store.senders.seen(seen, this.parts.clock.now());
  }

  /**
   * Cancels a revoked sender's jobs. The cancel's reason is `user`, because the reason `revoked` would tell the runner
   * that the runner itself was revoked.
   */
  async #cancelJobs(id: string): Promise<void> {
    const { store, clock, limits, jobsInHand } = this.parts;
    const now = clock.now();
    const cause = { reason: 'user', why: SENDER_REVOKED, deadline: now + limits.cancelGraceMs } as const;
    jobsInHand.left(await store.jobs.cancelAllOf(id, cause, now));
  }
}

export function revokedError({ name }: Sender): HttpError {
  return new HttpError(401, SENDER_REVOKED, `the sender "${name}" was revoked; ${REMEDY}`);
}

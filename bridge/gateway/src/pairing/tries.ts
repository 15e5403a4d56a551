/**
 * Limits how many invitation codes unauthenticated clients may try in a minute. Each try is counted when it starts, and
 * no longer counts once it succeeds. With 32^8 possible codes, and invitations that are valid for 10 minutes, a guesser
 * has a chance of one in hundreds of millions.
 */
import { ownerOf } from '../http/client-address.js';
import { HttpError } from '../http/http-answer.js';

const MINUTE_MS = 60_000;

export class Tries {
  #recent: { readonly from: string; readonly at: number }[] = [];

  constructor(
    private readonly mostPerAddress: number,
    private readonly mostInAll: number,
  ) {}

  /** Counts a try. Returns a function that takes it back. @throws {HttpError} 429 */
  take(address: string, now: number): () => void {
    const from = ownerOf(address);
    this.#recent = this.#recent.filter(({ at }) => at > now - MINUTE_MS);
    const own = this.#recent.filter((one) => one.from === from).length;
    if (own >= this.mostPerAddress || this.#recent.length >= this.mostInAll) {
      throw new HttpError(429, 'too_many_tries', 'too many failed attempts; wait a minute, then try again');
    }
    const taken = { from, at: now };
    this.#recent.push(taken);
    return () => {
      this.#recent = this.#recent.filter((one) => one !== taken);
    };
  }
}

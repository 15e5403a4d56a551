/**
 * Ends connections that say nothing for too long. One timer serves all of them: a gateway has thousands, and most speak
 * again long before their time is over.
 */
import type { GatewayClock } from '../clock.js';

/** A peer that must speak by this time. The time moves on with each word. */
export interface Speaker {
  readonly speakBy: number;
  tooLate(): void;
}

/** However many strangers connect, all are looked at together. */
const LOOK_EVERY_MS = 20;

export class Silence {
  #lookAt = Number.POSITIVE_INFINITY;
  #stopTimer: () => void = () => undefined;

  constructor(
    private readonly speakers: ReadonlySet<Speaker>,
    private readonly clock: GatewayClock,
  ) {}

  /** The time of this peer has begun. */
  watch({ speakBy }: Speaker): void {
    if (speakBy < this.#lookAt) this.#lookAgain(speakBy);
  }

  #lookAgain(at: number): void {
    this.#stopTimer();
    this.#lookAt = at;
    if (at < Number.POSITIVE_INFINITY) this.#stopTimer = this.clock.at(at, () => this.#look());
  }

  #look(): void {
    const now = this.clock.now();
    let next = Number.POSITIVE_INFINITY;
    for (const speaker of this.speakers) {
      if (speaker.speakBy <= now) speaker.tooLate();
      else next = Math.min(next, speaker.speakBy);
    }
    this.#lookAgain(Math.max(next, now + LOOK_EVERY_MS));
  }
}

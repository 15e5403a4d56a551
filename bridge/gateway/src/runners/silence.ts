/**
 * Closes connections that are silent for too long. All connections share one timer, because a gateway has thousands of
 * them, and most send their next message long before their deadline.
 */
import type { GatewayClock } from '../clock.js';

/** A connection that must send a message by `speakBy`. Each message moves that deadline. */
export interface Speaker {
  readonly speakBy: number;
  tooLate(): void;
}

/** The minimum interval between scans, so that a flood of connections cannot cause a flood of scans. */
const LOOK_EVERY_MS = 20;

export class Silence {
  #lookAt = Number.POSITIVE_INFINITY;
  #stopTimer: () => void = () => undefined;

  constructor(
    private readonly speakers: ReadonlySet<Speaker>,
    private readonly clock: GatewayClock,
  ) {}

  /** Schedules a scan for this connection's deadline, unless an earlier one is scheduled. */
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

/**
 * Tracks a client's unanswered requests, without any I/O. A request waits while the broker is not connected or too many
 * requests are unanswered. After a lost connection, repeatable requests are sent again. The other sent requests end
 * with an unknown outcome, because the broker may have acted on them.
 *
 * A long poll is a request whose reply the broker delays until a job has ended. Only a limited number of long polls is
 * sent at a time, so that the broker still accepts other requests.
 */

/**
 * What the driver must do, in order. `hold` means that the request is not sent yet, because it waits for other requests
 * of this client.
 */
export type RequestEffect =
  | { readonly type: 'send'; readonly requestId: string; readonly text: string }
  | { readonly type: 'hold'; readonly requestId: string }
  | { readonly type: 'unknownOutcome'; readonly requestId: string };

/** How the table treats a request. */
export interface RequestKind {
  /** Sending the request twice has the same effect as sending it once. */
  readonly repeatable: boolean;
  /** The broker may delay the reply. */
  readonly longPoll?: boolean | undefined;
}

/** How many requests may wait for a reply. */
export interface RequestWindow {
  readonly all: number;
  readonly longPoll: number;
}

const SHUT: RequestWindow = { all: 0, longPoll: 0 };

interface Entry {
  readonly text: string;
  readonly repeatable: boolean;
  readonly longPoll: boolean;
  sent: boolean;
  held: boolean;
}

/** The requests of one client. Request ids are never used twice in its life. */
export class RequestTable {
  readonly #entries = new Map<string, Entry>();
  readonly #unsent = { immediate: new Set<string>(), longPoll: new Set<string>() };
  #sent = 0;
  #sentLongPolls = 0;
  #window = SHUT;

  /** Adds a request. */
  add(requestId: string, text: string, kind: RequestKind): RequestEffect[] {
    const longPoll = kind.longPoll === true;
    this.#entries.set(requestId, { text, repeatable: kind.repeatable, longPoll, sent: false, held: false });
    this.#lineOf(longPoll).add(requestId);
    return this.#fill();
  }

  /** Whether a new long poll would not have to wait for other requests of this client. */
  get canLongPoll(): boolean {
    return this.#window === SHUT || (this.#sent < this.#window.all && this.#sentLongPolls < this.#window.longPoll);
  }

  /** Removes a request that was answered, has failed or has timed out, and sends the requests that waited behind it. */
  close(requestId: string): RequestEffect[] {
    const entry = this.#entries.get(requestId);
    if (entry === undefined) return [];
    this.#entries.delete(requestId);
    this.#lineOf(entry.longPoll).delete(requestId);
    if (entry.sent) this.#sent -= 1;
    if (entry.sent && entry.longPoll) this.#sentLongPolls -= 1;
    return this.#fill();
  }

  /** Handles a new connection by sending as many waiting requests as `window` allows. */
  linkUp(window: RequestWindow): RequestEffect[] {
    this.#window = window;
    return this.#fill();
  }

  /** Handles a lost connection. Sent requests are queued again if repeatable, and otherwise get `unknownOutcome`. */
  linkDown(): RequestEffect[] {
    const effects: RequestEffect[] = [];
    this.#window = SHUT;
    this.#sent = 0;
    this.#sentLongPolls = 0;
    this.#unsent.immediate.clear();
    this.#unsent.longPoll.clear();
    for (const [requestId, entry] of this.#entries) {
      entry.held = false;
      if (entry.sent && !entry.repeatable) {
        this.#entries.delete(requestId);
        effects.push({ type: 'unknownOutcome', requestId });
        continue;
      }
      // Requests are sent again in their original order.
      entry.sent = false;
      this.#lineOf(entry.longPoll).add(requestId);
    }
    return effects;
  }

  #lineOf(longPoll: boolean): Set<string> {
    return longPoll ? this.#unsent.longPoll : this.#unsent.immediate;
  }

  #fill(): RequestEffect[] {
    const effects: RequestEffect[] = [];
    this.#send(this.#unsent.immediate, effects);
    this.#send(this.#unsent.longPoll, effects);
    return effects;
  }

  #send(line: Set<string>, effects: RequestEffect[]): void {
    for (const requestId of line) {
      const entry = this.#entries.get(requestId);
      if (entry === undefined) continue;
      if (this.#sent >= this.#window.all || (entry.longPoll && this.#sentLongPolls >= this.#window.longPoll)) {
        // The scan can stop at a request that is already held, because all later ones are held too.
        if (this.#window === SHUT || entry.held) return;
        entry.held = true;
        effects.push({ type: 'hold', requestId });
        continue;
      }
      line.delete(requestId);
      entry.sent = true;
      entry.held = false;
      this.#sent += 1;
      if (entry.longPoll) this.#sentLongPolls += 1;
      effects.push({ type: 'send', requestId, text: entry.text });
    }
  }
}

/**
 * Tracks a client's unanswered requests, without any I/O. A request waits while the broker is not connected or the
 * window is full. After a lost connection, repeatable requests are sent again. The other sent requests end with an
 * unknown outcome, because the broker may have acted on them.
 *
 * A long poll is a request whose reply the broker delays until a job has ended. Only a limited number of long polls is
 * sent at a time, so that the broker still accepts other requests.
 */

/** What the driver must do, in order. `hold`: the request waits for others of this client, not for the broker. */
export type RequestEffect =
  | { readonly type: 'send'; readonly requestId: string; readonly text: string }
  | { readonly type: 'hold'; readonly requestId: string }
  | { readonly type: 'unknownOutcome'; readonly requestId: string };

/** How the table treats a request. */
export interface RequestKind {
  /** Sending the request twice has the same effect as sending it once. */
  readonly repeatable: boolean;
  /** The broker may delay the reply. */
  readonly patient?: boolean | undefined;
}

/** How many requests may wait for a reply. */
export interface RequestWindow {
  readonly all: number;
  readonly patient: number;
}

const SHUT: RequestWindow = { all: 0, patient: 0 };

interface Entry {
  readonly text: string;
  readonly repeatable: boolean;
  readonly patient: boolean;
  sent: boolean;
  held: boolean;
}

/** The requests of one client. Request ids are never used twice in its life. */
export class RequestTable {
  readonly #entries = new Map<string, Entry>();
  readonly #unsent = { hasty: new Set<string>(), patient: new Set<string>() };
  #sent = 0;
  #sentPatient = 0;
  #window = SHUT;

  /** Adds a request. */
  add(requestId: string, text: string, kind: RequestKind): RequestEffect[] {
    const patient = kind.patient === true;
    this.#entries.set(requestId, { text, repeatable: kind.repeatable, patient, sent: false, held: false });
    this.#lineOf(patient).add(requestId);
    return this.#fill();
  }

  /** Whether a new long poll would not have to wait for other requests of this client. */
  get hasPatientPlace(): boolean {
    return this.#window === SHUT || (this.#sent < this.#window.all && this.#sentPatient < this.#window.patient);
  }

  /** Removes a request: its reply came, or its time is over. */
  close(requestId: string): RequestEffect[] {
    const entry = this.#entries.get(requestId);
    if (entry === undefined) return [];
    this.#entries.delete(requestId);
    this.#lineOf(entry.patient).delete(requestId);
    if (entry.sent) this.#sent -= 1;
    if (entry.sent && entry.patient) this.#sentPatient -= 1;
    return this.#fill();
  }

  /** The broker is connected. */
  linkUp(window: RequestWindow): RequestEffect[] {
    this.#window = window;
    return this.#fill();
  }

  /** The connection was lost. */
  linkDown(): RequestEffect[] {
    const effects: RequestEffect[] = [];
    this.#window = SHUT;
    this.#sent = 0;
    this.#sentPatient = 0;
    this.#unsent.hasty.clear();
    this.#unsent.patient.clear();
    for (const [requestId, entry] of this.#entries) {
      entry.held = false;
      if (entry.sent && !entry.repeatable) {
        this.#entries.delete(requestId);
        effects.push({ type: 'unknownOutcome', requestId });
        continue;
      }
      // Requests are sent again in their original order.
      entry.sent = false;
      this.#lineOf(entry.patient).add(requestId);
    }
    return effects;
  }

  #lineOf(patient: boolean): Set<string> {
    return patient ? this.#unsent.patient : this.#unsent.hasty;
  }

  #fill(): RequestEffect[] {
    const effects: RequestEffect[] = [];
    this.#send(this.#unsent.hasty, effects);
    this.#send(this.#unsent.patient, effects);
    return effects;
  }

  #send(line: Set<string>, effects: RequestEffect[]): void {
    for (const requestId of line) {
      const entry = this.#entries.get(requestId);
      if (entry === undefined) continue;
      if (this.#sent >= this.#window.all || (entry.patient && this.#sentPatient >= this.#window.patient)) {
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
      if (entry.patient) this.#sentPatient += 1;
      effects.push({ type: 'send', requestId, text: entry.text });
    }
  }
}

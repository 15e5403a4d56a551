/**
 * The calls with which a program begins if it runs from its top. A restarted program that begins with another one continues.
 *
 * Only its first call can decide that: the answer is either a remembered one, or comes from the files as they are.
 */
export interface Call {
  /** Without content and arguments, which differ with the input. */
  readonly name: string;
  /** For a call that only brings a file into the session: what identifies it among others of its kind. */
  readonly input: string | undefined;
}

export class FirstCalls {
  #first: Call | undefined;
  /** A program may send its files side by side, so any of them may come first. */
  readonly #inputs = new Set<string>();
  #isPastInputs = false;

  add(call: Call): void {
    this.#first ??= call;
    if (call.input === undefined) this.#isPastInputs = true;
    else if (!this.#isPastInputs) this.#inputs.add(call.input);
  }

  /** A program that dies amid its inputs may continue at one of them. Sending those again does no harm. */
  list(): string[] {
    return this.#first === undefined ? [] : [this.#first.name, ...(this.#isPastInputs ? this.#inputs : [])];
  }

  beginsWithOneOf(list: readonly string[]): boolean {
    return list.some((call) => call === this.#first?.name || call === this.#first?.input);
  }
}

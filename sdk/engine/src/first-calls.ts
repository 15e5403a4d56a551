/**
 * Tells a restarted program that runs again from its top from one that continues where it died.
 *
 * Only the calls up to the first change of a file count. After that, a repeating program has got remembered results, and
 * needs the files as they were then.
 */
export class FirstCalls {
  /** Those of the run that created the execution's files. Undefined if there was none. */
  earlier: readonly string[] | undefined;
  readonly #calls: string[] = [];
  #isComplete = false;

  /** `call` leaves out content and arguments, which differ with the input. */
  add(call: string, isChange: boolean): void {
    if (this.#isComplete) return;
    this.#calls.push(call);
    this.#isComplete = isChange;
  }

  get isComplete(): boolean {
    return this.#isComplete;
  }

  get differ(): boolean {
    const { earlier } = this;
    return earlier !== undefined && this.#calls.some((call, at) => call !== earlier[at]);
  }

  /** What the next run is compared with. */
  forNextRun(continues: boolean): readonly string[] | undefined {
    const own = this.#isComplete ? this.#calls : undefined;
    return continues ? (this.earlier ?? own) : (own ?? this.earlier);
  }
}

/**
 * The calls with which a program may begin if it runs from its top. A restarted program that begins with another one
 * continues. Only its first call can decide that: the answer is either a remembered one, or comes from the files as they are.
 */
const SENDS_A_FILE = new Set(['stage', 'writeFile']);

export class FirstCalls {
  #first = '';
  /** Branches that run side by side may send their files in any order. */
  readonly #sent = new Set<string>();
  /** No call has used these yet, so a program may continue by sending them again. */
  readonly #justSent: string[] = [];

  /** `name` leaves out content and arguments, which differ with the input. */
  add(op: string, name: string): void {
    this.#first ||= name;
    if (SENDS_A_FILE.has(op)) this.#justSent.push(name);
    else for (const sent of this.#justSent.splice(0)) this.#sent.add(sent);
  }

  list(): string[] {
    return [this.#first, ...this.#sent];
  }

  beginsWithOneOf(list: readonly string[]): boolean {
    return list.includes(this.#first);
  }
}

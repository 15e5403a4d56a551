/**
 * The credentials of pool workers, one a line. While they are replaced, the old one and the new one are both valid. Once
 * the old line is gone, it opens nothing any more, and the connections that it opened end.
 */
import { isSameSecret } from './same-secret.js';

export class PoolCredentials {
  #valid: readonly string[] = [];

  /** `read` returns the text. It is called again and again, because the file may change. */
  constructor(private readonly read: () => string) {
    this.refresh();
  }

  /** Reads the text again. An empty one changes nothing: most likely somebody writes the file just now. @throws {Error} */
  refresh(): void {
    const lines = this.read().split('\n');
    const found = lines.map((line) => line.trim()).filter((line) => line !== '');
    if (found.length > 0) this.#valid = found;
  }

  get isEmpty(): boolean {
    return this.#valid.length === 0;
  }

  has(given: string): boolean {
    return this.known(given) !== undefined;
  }

  /** The valid line that is the same, so that thousands of workers keep one text. */
  known(given: string): string | undefined {
    return this.#valid.filter((one) => isSameSecret(given, one))[0];
  }
}

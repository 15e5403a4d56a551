/**
 * Holds the credentials of pool workers, one per line. During a rotation, the old and the new line are both valid. Once
 * the old line is removed, it is refused, and the connections that used it are closed.
 */
import { isSameSecret } from './same-secret.js';

export class PoolCredentials {
  #valid: readonly string[] = [];

  /** `read` returns the credentials' text. It is called repeatedly, because the file may change. */
  constructor(private readonly read: () => string) {
    this.refresh();
  }

  /**
   * Reloads the credentials. An empty text is ignored, because the file is probably being rewritten.
   * @throws {Error}
   */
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

  /**
   * Returns the stored credential that equals `given`, if any. Connections keep the returned string, so that thousands
   * of them do not each hold a copy in memory.
   */
  known(given: string): string | undefined {
    return this.#valid.filter((one) => isSameSecret(given, one))[0];
  }
}

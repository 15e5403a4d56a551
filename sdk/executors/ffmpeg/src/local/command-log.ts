/** Saves what a user's own command prints. `reelhost run` follows the file, so the job does not depend on a terminal. */

import { appendFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { flushFile, flushFolder } from '@reelhost/daemon/platform';
import { damageIn } from '@reelhost/media';
import { withTypedNames } from './names.js';

/** The maximum that one job saves of one stream. */
export const MAX_SPOOL_BYTES = 256 * 1024 * 1024;
const MAX_LINE_BYTES = 65_536;

/** A file of limited size, created by its first write. If the disk is full, the file is cut and the job continues. */
export class Spool {
  bytes = 0;
  isCut = false;

  constructor(readonly path: string) {}

  write(chunk: Buffer): void {
    this.bytes += chunk.length;
    this.isCut ||= this.bytes > MAX_SPOOL_BYTES;
    if (this.isCut || chunk.length === 0) return;
    try {
      appendFileSync(this.path, chunk, { mode: 0o600 });
    } catch {
      this.isCut = true;
    }
  }

  async flush(): Promise<void> {
    if (this.bytes === 0) return;
    try {
      await Promise.all([flushFile(this.path), flushFolder(dirname(this.path))]);
    } catch (error) {
      // A missing file is no loss, because `reelhost run` removes a log that it has printed.
      this.isCut ||= (error as NodeJS.ErrnoException).code !== 'ENOENT';
    }
  }
}

/** Writes standard error in whole lines, with the user's file names. It works on bytes: tags need not be UTF-8. */
export class CommandLog {
  /** The first line about damaged input. */
  damage: string | undefined;
  readonly #names: { typed: Map<string, string> };
  #rest = '';

  constructor(
    readonly spool: Spool,
    typed: ReadonlyMap<string, string>,
  ) {
    const bytes = (text: string): string => Buffer.from(text).toString('latin1');
    this.#names = { typed: new Map([...typed].map(([name, word]) => [bytes(name), bytes(word)])) };
  }

  feed(chunk: Buffer): void {
    const text = this.#rest + chunk.toString('latin1');
    const end = Math.max(text.lastIndexOf('\n'), text.lastIndexOf('\r')) + 1;
    this.#rest = text.length - end > MAX_LINE_BYTES ? '' : text.slice(end);
    this.#write(text.slice(0, text.length - this.#rest.length));
  }

  end(): void {
    this.#write(this.#rest);
  }

  #write(text: string): void {
    const lines = Buffer.from(withTypedNames(text, this.#names), 'latin1');
    this.spool.write(lines);
    this.damage ??= damageIn(lines.toString());
  }
}

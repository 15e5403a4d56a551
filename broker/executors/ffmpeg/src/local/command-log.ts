/**
 * Saves what a user's ffmpeg command prints in a file, so that the job does not depend on a terminal. `reelhost run`
 * prints that file as it grows.
 */

import { appendFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { flushFile, flushFolder } from '@reelhost/daemon/platform/flush';
import { damageIn } from '@reelhost/media';
import { withTypedNames } from './names.js';

/** The maximum that one job saves of one stream. */
export const MAX_SPOOL_BYTES = 256 * 1024 * 1024;
const MAX_LINE_BYTES = 65_536;

/**
 * An append-only file, created by its first write. Once it would exceed MAX_SPOOL_BYTES, or a write fails as on a full
 * disk, `isCut` is set and further data is dropped, so that the job can continue.
 */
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

/**
 * Saves ffmpeg's standard error in whole lines, with the file names that the user typed in place of the safe names. It
 * works on bytes, because the media's metadata in the log need not be UTF-8.
 */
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

/** Stores what ffmpeg prints as the job's output, so that the job does not depend on a terminal. */

import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { OutputWriter } from '@reelhost/daemon/output/writer';
import { damageIn } from '@reelhost/media';
import type { LocalContext } from '@reelhost/session-ops/serve';
import { withTypedNames } from './names.js';

const MAX_LINE_BYTES = 65_536;

/** Returns the writer of this execution's output, or undefined if the broker keeps none. */
export function openOutput(stateDir: string, context: LocalContext): OutputWriter | undefined {
  const { jobId, executionId, attempt = 1 } = context;
  const { maxOutputBytes, hostReserveBytes } = context.terms;
  if (executionId === undefined || maxOutputBytes === undefined) return undefined;
  return new OutputWriter(outputDirOf(stateDir), { jobId, executionId, attempt }, { maxOutputBytes, hostReserveBytes });
}

/**
 * Saves ffmpeg's standard error in whole lines, with the file names that the user typed in place of the safe names. It
 * works on bytes, because the media's metadata in the log need not be UTF-8.
 */
export class CommandLog {
  /** The first line about damaged input. */
  damage: string | undefined;
  bytes = 0;
  readonly #names: { typed: Map<string, string> };
  #rest = '';

  constructor(
    private readonly output: OutputWriter | undefined,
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
    this.#rest = '';
  }

  #write(text: string): void {
    const lines = Buffer.from(withTypedNames(text, this.#names), 'latin1');
    this.bytes += lines.length;
    this.output?.write('stderr', lines);
    this.damage ??= damageIn(lines.toString());
  }
}

/**
 * Records the files to which the steps of one outermost job have written their standard output. The commands of those
 * steps append to it side by side. If the state disk is full, an entry is lost, and the step goes on.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';

export type RedirectEntry =
  /** In the attempt `run`, the step `job` began to write or replay its output to the file, which had `size` bytes. */
  | { kind: 'written'; path: string; job: string; run: number; size: number }
  /** While the file had the fingerprint `mark`, its content had this hash. */
  | { kind: 'hashed'; path: string; mark: string; sha256: string }
  /** The file's content was changed, other than by appending, while the step `job` ran. */
  | { kind: 'rewritten'; path: string; job: string; step: string };

export class RedirectLog {
  /** @param run when the current attempt of the step's script began */
  constructor(
    readonly folder: string,
    readonly run: number,
  ) {}

  read(): RedirectEntry[] {
    const lines = tryTo(() => readFileSync(join(this.folder, 'log'), 'utf8').split('\n')) ?? [];
    return lines.flatMap((line) => (line === '' ? [] : (tryTo(() => JSON.parse(line) as RedirectEntry) ?? [])));
  }

  add(entry: RedirectEntry): void {
    tryTo(() => {
      makePrivateFolder(this.folder);
      // The line break comes first, so that a torn entry does not spoil the next one.
      appendFileSync(join(this.folder, 'log'), `\n${JSON.stringify(entry)}`, { mode: 0o600, flush: true });
    });
  }
}

/** Returns undefined if `work` throws. */
export function tryTo<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

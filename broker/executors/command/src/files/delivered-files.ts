/**
 * Remembers which job has delivered each output, in one file for each output folder in the state directory. A line holds
 * four digests: of the output's name, of its fingerprint and task, of its fingerprint and job, and since 0.17.0 of its
 * task alone. The last line of a name counts.
 *
 * Nothing here is flushed or throws, because a missing line only makes the file's next copy a lasting one.
 */
import { hash } from 'node:crypto';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';

/** What makes two jobs the same. */
export interface JobKey {
  readonly task: string;
  readonly rawArgs: string;
  readonly cwd?: string | undefined;
}

/** Who has made a file's content. `editor` is somebody who has changed an output of the same task. */
export type Maker = 'job' | 'task' | 'editor' | 'other';

const FOLDER = 'delivered';
/** The record of a folder goes when nothing was delivered there for this long. */
const KEPT_MS = 400 * 86_400_000;
const SWEEP_EVERY_MS = 86_400_000;
const SWEPT = 'swept';
/** A record is rewritten when it has this many lines more than twice its names. */
const SPARE_LINES = 1_000;
const MAX_CACHED_RECORDS = 16;

/** The records that this process has read. Each job of a batch then reads only the lines that were added since. */
const cache = new Map<string, { inode: number; bytes: number; lines: number; readonly byName: Map<string, string> }>();

export class DeliveredFiles {
  readonly #file: string;
  readonly #job: string;
  #byName: ReadonlyMap<string, string> | undefined;

  /** @param folder the real path of the output folder */
  constructor(
    stateDir: string,
    folder: string,
    private readonly key: JobKey,
  ) {
    this.#file = join(stateDir, FOLDER, digest(folder));
    const values = Object.entries(JSON.parse(key.rawArgs) ?? {}).sort(([a], [b]) => (a < b ? -1 : 1));
    // Parsing rounds long numbers, such as seeds, so their digits count too.
    this.#job = digest([key.task, values, key.rawArgs.match(/\d{16,}/g), key.cwd]);
  }

  makerOf(name: string, mark: string): Maker {
    this.#byName ??= this.#read();
    const [, task, job, owner] = this.#byName.get(digest(name))?.split(' ') ?? [];
    const [, ownTask, ownJob, ownOwner] = this.#lineOf(name, mark).split(' ');
    if (job === ownJob) return 'job';
    if (task === ownTask) return 'task';
    return owner === ownOwner ? 'editor' : 'other';
  }

  /** @param marks the fingerprint of each delivered file, by its name */
  add(marks: ReadonlyMap<string, string>): void {
    try {
      fs.mkdirSync(dirname(this.#file), { recursive: true, mode: 0o700 });
      // Begin each line with a line break, because a kill may have truncated the last one.
      const text = [...marks].map(([name, mark]) => `\n${this.#lineOf(name, mark)}`).join('');
      fs.appendFileSync(this.#file, text, { mode: 0o600 });
      removeOldRecords(dirname(this.#file));
    } catch {
      // The disk of the state directory is full.
    }
  }

  #lineOf(name: string, mark: string): string {
    return [name, [name, mark, this.key.task], [name, mark, this.#job], [name, this.key.task]].map(digest).join(' ');
  }

  #read(): ReadonlyMap<string, string> {
    try {
      const { ino, size } = fs.statSync(this.#file);
      const last = cache.get(this.#file);
      const isGrown = last?.inode === ino && last.bytes <= size;
      const record = isGrown ? last : { inode: ino, bytes: 0, lines: 0, byName: new Map<string, string>() };
      for (const line of textOf(this.#file, record.bytes, size).split('\n').filter(Boolean)) {
        record.byName.set(line.split(' ')[0] ?? '', line);
        record.lines += 1;
      }
      record.bytes = size;
      if (cache.size >= MAX_CACHED_RECORDS) cache.clear();
      cache.set(this.#file, record);
      if (record.lines > 2 * record.byName.size + SPARE_LINES) {
        cache.delete(this.#file);
        writeWhole(this.#file, [...record.byName.values()].join('\n'), { flush: false });
      }
      return record.byName;
    } catch {
      return new Map();
    }
  }
}

function textOf(file: string, from: number, to: number): string {
  const bytes = Buffer.alloc(to - from);
  const descriptor = fs.openSync(file, 'r');
  try {
    return bytes.toString('latin1', 0, fs.readSync(descriptor, bytes, 0, bytes.length, from));
  } finally {
    fs.closeSync(descriptor);
  }
}

function removeOldRecords(folder: string): void {
  const ageOf = (name: string): number =>
    Date.now() - (fs.statSync(join(folder, name), { throwIfNoEntry: false })?.mtimeMs ?? 0);
  if (Math.abs(ageOf(SWEPT)) < SWEEP_EVERY_MS) return;
  writeWhole(join(folder, SWEPT), '', { flush: false });
  for (const name of fs.readdirSync(folder)) if (ageOf(name) > KEPT_MS) fs.rmSync(join(folder, name), { force: true });
}

function digest(value: unknown): string {
  return hash('sha256', JSON.stringify(value)).slice(0, 20);
}

/**
 * Records what an encode has finished, as JSON lines. A chunk or audio file is flushed before the line that records it
 * is written. A partly written line is ignored.
 */
import { appendFile, mkdir, readFile, rm, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { ChunkPlan } from '../plan.js';
import type { FinishedChunk } from '../results.js';
import { flush } from './disk.js';

export interface LoggedChunk extends FinishedChunk {
  /** The end of ffmpeg's log. */
  readonly log: string;
}

interface Entry {
  readonly plan?: ChunkPlan;
  /**
   * The fingerprint of the command with all its options, stored with a plan. Records before 0.5.0 lack it, so the
   * folder's `stamp` is used instead.
   */
  readonly commandStamp?: string;
  readonly chunk?: LoggedChunk;
  readonly audio?: { readonly file: string; readonly log: string };
}

export type Line = Entry & { readonly stamp: string; readonly bytes?: number };

const RECORD = 'finished.jsonl';

export class WorkFolder {
  /** The entries of earlier runs whose files are intact. */
  readonly found: Entry[] = [];
  #last: Promise<unknown> = Promise.resolve();

  private constructor(
    readonly path: string,
    readonly stamp: string,
  ) {}

  /** Opens the folder, and removes results that are damaged or have another fingerprint. Unrecorded files stay. */
  static async open(path: string, stamp: string): Promise<WorkFolder> {
    await mkdir(path, { recursive: true });
    const folder = new WorkFolder(path, stamp);
    const text = await readFile(join(path, RECORD), { encoding: 'utf8', flag: 'a+' });
    // If several lines name the same file, only the last one counts.
    const lines = text.split('\n').flatMap(parsed);
    for (const [file, line] of new Map(lines.map((each) => [folder.#fileOf(each), each]))) {
      const bytes = file && (await sizeOf(file));
      if (line.stamp === stamp && bytes === line.bytes) folder.found.push(line);
      else if (file !== undefined) await rm(file, { force: true });
    }
    if (folder.found.length === 0) await rm(join(path, RECORD));
    return folder;
  }

  async add(entry: Entry): Promise<void> {
    const file = this.#fileOf(entry);
    const line = JSON.stringify({ ...entry, stamp: this.stamp, bytes: file && (await flush(file)) });
    const written = this.#last.then(() => appendFile(join(this.path, RECORD), `\n${line}`, { flush: true }));
    this.#last = written.catch(() => undefined);
    await written;
  }

  #fileOf({ chunk, audio }: Entry): string | undefined {
    const { file } = chunk ?? audio ?? {};
    return file && join(this.path, basename(file));
  }
}

/** Returns undefined for a missing file. Other errors are thrown, so that a chunk that may be intact is not removed. */
async function sizeOf(file: string): Promise<number | undefined> {
  try {
    return (await stat(file)).size;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

function parsed(line: string): Line[] {
  try {
    return [JSON.parse(line) as Line];
  } catch {
    return [];
  }
}

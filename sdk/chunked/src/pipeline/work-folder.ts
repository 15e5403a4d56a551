/** What an encode has finished, as lines of JSON. A file is flushed before its line, and a torn line is ignored. */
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
  /** Beside a plan: the stamp of the whole command. Before 0.5.0 it was the folder's. */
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

  /** Removes damaged results and those of another stamp. Files that it has not recorded stay. */
  static async open(path: string, stamp: string): Promise<WorkFolder> {
    await mkdir(path, { recursive: true });
    const folder = new WorkFolder(path, stamp);
    const text = await readFile(join(path, RECORD), { encoding: 'utf8', flag: 'a+' });
    // The last line about a file counts.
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

/** Undefined for a missing file. Any other error says nothing about the chunk, which must then stay. */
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

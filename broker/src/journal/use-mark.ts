/**
 * Maintains a marker file beside a journal in use (`broker.sqlite.in-use`). The marker has the journal's id and its
 * count of broker starts (`generation`), and records a recent position of the log (WAL). An orderly end removes it. If
 * the marker is there at start, the last run crashed, and the marker shows what the log must contain.
 *
 * SQLite silently opens a journal whose log was deleted, emptied or cut, although accepted jobs are missing. SQLite
 * would even apply the log of another journal to this one.
 *
 * Never open and close the index (`-shm`) while SQLite has the journal open. Closing a file releases all locks that
 * this process holds on it.
 */

import {
  closeSync,
  fdatasyncSync,
  openSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs';
import { endianness } from 'node:os';
import { dirname } from 'node:path';
import { flushFolderSync } from '@reelhost/daemon/platform/flush';

/**
 * A position in the WAL. `salt` is the first salt in the WAL's header, which grows by one whenever SQLite starts the
 * log over. `frames` counts committed frames.
 */
interface LogPosition {
  readonly salt: number;
  readonly frames: number;
}

export interface Marker extends LogPosition {
  readonly instance: string;
  readonly generation: number;
}

/** Describes commits that a starting broker has found missing from the journal. */
export interface LostLog {
  /** What is missing, in words for the operator. */
  readonly reason: string;
  /** Path of a log that did not belong to the journal and was set aside, or null. */
  readonly kept: string | null;
}

/** Length of the marker file. Each update overwrites it in place with one write. */
const MARKER_BYTES = 160;
const HEADER_BYTES = 32;
/**
 * The most times that SQLite is assumed to restart the WAL between two updates of `broker.sqlite.in-use`. Each restart
 * adds one to the WAL's salt, so a WAL whose salt is further ahead counts as another journal's.
 */
const MAX_RESTARTS = 1024;

export class InUseMarker {
  readonly #index: number;
  #file: number | null = null;
  #written = '';

  /** `path` is a journal that SQLite has already opened and read. */
  constructor(private readonly path: string) {
    this.#index = openSync(`${path}-shm`, 'r');
  }

  /**
   * Compares the journal with the marker file that a crashed broker has left. Returns a description of the lost data,
   * or null. `found` has the journal's id and its count of broker starts, not counting this start.
   */
  missing(marker: Marker, found: { readonly instance: string; readonly generation: number }): string | null {
    // The journal was never used, or is an older copy from before the last run.
    if (found.generation === 0 || (found.instance === marker.instance && found.generation < marker.generation)) {
      return 'the log of the last run is gone, and all that it accepted with it';
    }
    if (found.instance !== marker.instance) return 'another journal is in the place of the one that was in use';
    // An older release, which writes no marker, has used the journal since.
    if (found.generation > marker.generation) return null;
    const position = this.#position();
    if (marker.frames === 0 || isAfter(position.salt, marker.salt)) return null;
    if (position.salt === marker.salt && position.frames >= marker.frames) return null;
    return 'the log of the last run is missing or cut: what was accepted last is gone, unless another program, say an SQL shell, has opened the journal since';
  }

  /** Writes the WAL's current position to the marker file, unless the file already has that position. */
  note(instance: string, generation: number): void {
    const text = JSON.stringify({ instance, generation, ...this.#position() } satisfies Marker);
    if (text === this.#written) return;
    this.#file ??= openSync(markerPath(this.path), 'w', 0o600);
    writeSync(this.#file, text.padEnd(MARKER_BYTES), 0);
    // Flush this broker's first write of the marker. Otherwise a power cut could bring back an earlier marker, and the
    // next start would mistake the current WAL for another journal's.
    if (this.#written === '') {
      fdatasyncSync(this.#file);
      flushFolderSync(dirname(this.path));
    }
    this.#written = text;
  }

  /** Removes the marker. Call this just before an orderly close. */
  remove(): void {
    rmSync(markerPath(this.path), { force: true });
  }

  /** Call this after the journal is closed. */
  close(): void {
    closeSync(this.#index);
    if (this.#file !== null) closeSync(this.#file);
  }

  /** Reads the index of the log: https://www.sqlite.org/walformat.html#walidxfmt */
  #position(): LogPosition {
    const header = Buffer.alloc(48);
    readSync(this.#index, header, 0, header.length, 0);
    const frames = endianness() === 'LE' ? header.readUInt32LE(16) : header.readUInt32BE(16);
    return { salt: header.readUInt32BE(32), frames };
  }
}

export function readMarker(path: string): Marker | null {
  try {
    const marker = JSON.parse(readFileSync(markerPath(path), 'utf8')) as Partial<Marker> | null;
    return typeof marker?.frames === 'number' ? (marker as Marker) : null;
  } catch {
    return null;
  }
}

/**
 * Renames the WAL unless its header shows that it is the one that `marker` describes, or a successor of it. Call this
 * before SQLite opens the journal, because SQLite would apply any WAL. Returns the new path, or null if nothing moved.
 */
export function setForeignLogAside(path: string, marker: Marker, stamp: string): string | null {
  const wal = `${path}-wal`;
  const size = statSync(wal, { throwIfNoEntry: false })?.size ?? 0;
  if (size === 0) return null;
  const header = Buffer.alloc(HEADER_BYTES);
  const file = openSync(wal, 'r');
  readSync(file, header, 0, HEADER_BYTES, 0);
  closeSync(file);
  const isLog = header.readUInt32BE(0) >>> 1 === 0x377f0682 >>> 1;
  const salt = header.readUInt32BE(16);
  if (isLog && (salt === marker.salt || isAfter(salt, marker.salt))) return null;
  const kept = `${wal}.foreign-${stamp}`;
  renameSync(wal, kept);
  return kept;
}

function isAfter(salt: number, before: number): boolean {
  const restarts = (salt - before) >>> 0;
  return restarts > 0 && restarts <= MAX_RESTARTS;
}

function markerPath(path: string): string {
  return `${path}.in-use`;
}

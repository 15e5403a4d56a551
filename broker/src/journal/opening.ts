/**
 * Opens the journal of a state directory. If the journal is too damaged to open, it is renamed with a time stamp and a
 * new one is created. The broker then starts and reports the loss once in its log and in its status. The broker
 * recovers nothing from the old journal. A journal of a newer release is never changed.
 */
import { randomBytes } from 'node:crypto';
import { closeSync, existsSync, lstatSync, openSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { flushFolderSync } from '@reelhost/daemon/platform/flush';
import { Refusal } from '@reelhost/daemon/process/refusal';
import { scheduleOrderId } from '@reelhost/protocol/internal';
import SQLite from 'better-sqlite3';
import type { Identity, StoredState } from '../core/index.js';
import { type Durability, Journal } from './journal.js';
import { DamagedJournalError } from './schema.js';
import { setOrdersAside } from './stranded-orders.js';
import { InUseMarker, type LostLog, readMarker, setForeignLogAside } from './use-mark.js';

export interface OpenedJournal extends Pick<Identity, 'instance' | 'generation'> {
  readonly journal: Journal;
  readonly path: string;
  readonly state: StoredState;
  readonly nextSeq: number;
  /** Path of the damaged journal that was set aside, or null. */
  readonly setAside: string | null;
  /** Describes commits of the previous broker that are missing from the journal. Null if no loss was found. */
  readonly lost: LostLog | null;
  readonly mark: InUseMarker;
}

/** Suffixes of the journal and of SQLite's files beside it. */
const FILES = ['', '-wal', '-shm'];

const DAMAGE = /^SQLITE_(?:CORRUPT|NOTADB|FORMAT|ERROR|MISMATCH|IOERR_SHORT_READ)(?:_|$)/;

export function isDamage(error: unknown): boolean {
  if (error instanceof DamagedJournalError || error instanceof SyntaxError || error instanceof TypeError) return true;
  return error instanceof SQLite.SqliteError && DAMAGE.test(error.code);
}

/** Opens the journal, or sets a damaged one aside and creates another. `stamp`: e.g. `20260101T120000Z`. */
export function openJournal(stateDirectory: string, durability: Durability, stamp: string): OpenedJournal {
  const path = join(stateDirectory, 'broker.sqlite');
  try {
    if (existsSync(damageMarkerPath(path))) throw new DamagedJournalError('the last run found the journal damaged');
    checkFiles(stateDirectory, path);
    return { ...open(path, durability, stamp), setAside: null };
  } catch (error) {
    if (!isDamage(error)) throw error;
    const aside = `${path}.damaged-${stamp}`;
    // Move the orders first, because a start that finds no journal would remove them.
    setOrdersAside(stateDirectory, stamp);
    for (const suffix of FILES) {
      if (statSync(path + suffix, { throwIfNoEntry: false }) !== undefined) renameSync(path + suffix, aside + suffix);
    }
    rmSync(damageMarkerPath(path), { force: true });
    return { ...open(path, durability, stamp), setAside: aside, lost: null };
  }
}

/**
 * Detects losses that SQLite would silently accept: an emptied journal, a log without its journal, or a path that is
 * not a file. A symbolic link is refused instead of being set aside, because it shows that the user keeps the journal
 * elsewhere.
 */
function checkFiles(stateDirectory: string, path: string): void {
  const [main, wal] = FILES.map((suffix) => {
    const stat = lstatSync(path + suffix, { throwIfNoEntry: false });
    if (stat?.isSymbolicLink() === true)
      throw new Refusal(
        'linked_journal',
        `${path + suffix} is a link; name the state directory in which the journal is`,
      );
    if (stat?.isFile() === false) throw new DamagedJournalError(`${path + suffix} is not a file`);
    return stat;
  });
  const wasInUse =
    (wal?.size ?? 0) > 0 ||
    (main !== undefined && lstatSync(join(stateDirectory, 'sessions'), { throwIfNoEntry: false }) !== undefined);
  if ((main?.size ?? 0) === 0 && wasInUse) throw new DamagedJournalError('the journal is empty');
}

function damageMarkerPath(path: string): string {
  return `${path}.damaged`;
}

/** Marks the journal as damaged for the next start, because damage was found during use. */
export function markDamaged(path: string): void {
  closeSync(openSync(damageMarkerPath(path), 'w', 0o600));
}

function open(path: string, durability: Durability, stamp: string): Omit<OpenedJournal, 'setAside'> {
  closeSync(openSync(path, 'a', 0o600));
  const left = readMarker(path);
  const kept = left === null ? null : setForeignLogAside(path, left, stamp);
  let journal: Journal | undefined;
  let marker: InUseMarker | undefined;
  try {
    journal = new Journal(path, durability);
    marker = new InUseMarker(path);
    journal.checkSize(path);
    const instance = journal.meta('instance', () => randomBytes(6).toString('hex'));
    const found = Number(journal.meta('generation', () => '0'));
    const reason = left === null ? null : marker.missing(left, { instance, generation: found });
    const lost = reason === null ? null : { reason, kept };
    // Lock out earlier brokers before loading. Otherwise one of them could commit jobs that this broker has not loaded.
    const generation = journal.claim();
    const state = journal.load();
    if (lost !== null) setOrdersAside(dirname(path), stamp, lostAmong(journal, state));
    return { journal, path, state, nextSeq: journal.nextSeq(), instance, generation, lost, mark: marker };
  } catch (error) {
    journal?.close();
    marker?.close();
    // Remove an empty file, which the next start would mistake for a journal that was truncated.
    if (statSync(path).size === 0) rmSync(path);
    throw error;
  }
}

/** Returns a function that selects the ids of the orders that neither a job nor a schedule of the journal has. */
function lostAmong(journal: Journal, { schedules }: StoredState): (ids: readonly string[]) => Set<string> {
  const scheduled = new Set(schedules.map(({ definition }) => scheduleOrderId(definition.args)));
  return (ids) => journal.missingAmong(ids.filter((id) => !scheduled.has(id)));
}

/**
 * Closes the journal. If somebody removed or replaced the file while it was in use, this process still has the whole
 * content. It then writes the content to a new file in the old place. If another file is there, the new file goes
 * beside it. Returns the path of the copy that was saved, or null. `stamp` is part of the names of new files.
 */
export function closeJournal(opened: OpenedJournal, inPlace: boolean, stamp: string): string | null {
  const { journal, mark, path } = opened;
  const draft = `${path}.rescued-${stamp}`;
  const saved = !inPlace && save(opened, draft);
  if (inPlace && journal.takenOver() === null) mark.remove();
  journal.close();
  mark.close();
  // SQLite leaves the WAL behind if the journal file was removed or replaced. It would later apply that WAL to another
  // journal at the same path.
  if (!inPlace) discardOrMoveLog(path, saved, stamp);
  if (!saved) return null;
  if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) return draft;
  renameSync(draft, path);
  flushFolderSync(dirname(path));
  mark.remove();
  return path;
}

function discardOrMoveLog(path: string, saved: boolean, stamp: string): void {
  const wal = `${path}-wal`;
  if (saved) rmSync(wal, { force: true });
  else if (lstatSync(wal, { throwIfNoEntry: false }) !== undefined) renameSync(wal, `${wal}.foreign-${stamp}`);
  rmSync(`${path}-shm`, { force: true });
}

function save({ journal }: OpenedJournal, draft: string): boolean {
  try {
    closeSync(openSync(draft, 'wx', 0o600));
    journal.database.prepare('VACUUM INTO ?').run(draft);
    return true;
  } catch {
    // For example, the folder is gone too, or the disk is full.
    rmSync(draft, { force: true });
    return false;
  }
}

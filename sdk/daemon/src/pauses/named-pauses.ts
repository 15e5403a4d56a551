/**
 * Stores the pauses of tasks, executors and queues. Each `pause` writes a file of its own into the state directory, and
 * no file is ever rewritten. So commands that run at once lose no pause, and the broker can delete a pause that is over
 * without deleting its successor. The host's pause is in another file, so an earlier release never takes a named pause
 * for that of the host.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { writeWhole } from '../fs/whole-file.js';
import { flushFolderSync } from '../platform/flush.js';
import { remainingUntil } from './pause-end.js';
import { labelOf, type PauseTarget } from './pause-target.js';

export const NAMED_PAUSE_PREFIX = 'named-pause.';
const SCHEMA = 'reelhost.pause-request/1';

/** The content of `named-pause.ID.json`. Times are RFC 3339, UTC. */
export interface NamedPauseFile extends PauseTarget {
  readonly schema: typeof SCHEMA;
  readonly note?: string | undefined;
  /** This field and the next give the end of a timed pause; see pause-end.ts. */
  readonly until?: string | undefined;
  readonly untilUptimeSec?: number | undefined;
  readonly requestedAt: string;
}

/** A pause of a task, an executor or a queue that is in force. */
export interface NamedPause extends PauseTarget {
  readonly note: string | null;
  /** When the pause ends by itself; RFC 3339. Null if it has no end. */
  readonly until: string | null;
}

type Stored = NamedPauseFile & { readonly file: string };
type Terms = Pick<NamedPauseFile, 'note' | 'until' | 'untilUptimeSec'>;

/** Lists the pauses in force, oldest first. Returns `known` if a read fails, so that a fault ends no pause. */
export function readNamedPauses(stateDir: string, known: readonly NamedPause[] = []): readonly NamedPause[] {
  const stored = unlessFailing(() => readStored(stateDir));
  if (stored === undefined) return known;
  const latest = new Map(stored.map((pause) => [labelOf(pause), pause]));
  return [...latest.values()].flatMap((pause) => {
    const until = endOf(stateDir, pause);
    return until === undefined ? [] : { kind: pause.kind, name: pause.name, note: pause.note ?? null, until };
  });
}

/**
 * Replaces the pause of a target. `termsOf` gets the terms of the target's pause in force, if any.
 * @throws the error of the file system
 */
export function writeNamedPause(stateDir: string, target: PauseTarget, termsOf: (earlier: Terms) => Terms): void {
  const earlier = readStored(stateDir).filter((pause) => labelOf(pause) === labelOf(target));
  const terms = termsOf(earlier.findLast((pause) => endOf(stateDir, pause) !== undefined) ?? {});
  const { kind, name } = target;
  const pause: NamedPauseFile = { schema: SCHEMA, kind, name, ...terms, requestedAt: new Date().toISOString() };
  writeWhole(join(stateDir, `${NAMED_PAUSE_PREFIX}${crypto.randomUUID()}.json`), `${JSON.stringify(pause)}\n`);
  remove(stateDir, earlier);
}

/** @throws the error of the file system */
export function endNamedPause(stateDir: string, target: PauseTarget): void {
  const own = readStored(stateDir).filter((pause) => labelOf(pause) === labelOf(target));
  remove(stateDir, own);
}

/** For the broker: deletes the timed pauses that are over, so that none comes back if the clock is set back. */
export function removeEndedPauses(stateDir: string): void {
  try {
    const ended = readStored(stateDir).filter((pause) => endOf(stateDir, pause) === undefined);
    remove(stateDir, ended);
  } catch {
    // Ignore the failure, because the next call tries again.
  }
}

/** Returns when a pause ends. That is null if it has no end, and undefined if it is over. */
function endOf(stateDir: string, pause: NamedPauseFile): string | null | undefined {
  const { until, untilUptimeSec = Number.POSITIVE_INFINITY, requestedAt } = pause;
  if (until === undefined) return null;
  return remainingUntil(stateDir, { until, untilUptimeSec, requestedAt }, Date.now()) ?? undefined;
}

function remove(stateDir: string, pauses: readonly Stored[]): void {
  for (const { file } of pauses) rmSync(file, { force: true });
  if (pauses.length > 0) flushFolderSync(stateDir);
}

/** Skips a file that is invalid, or that this user may not read. @throws any other error of the file system */
function readStored(stateDir: string): Stored[] {
  const stored: Stored[] = [];
  for (const entry of existsSync(stateDir) ? readdirSync(stateDir, { withFileTypes: true }) : []) {
    if (!entry.isFile() || !entry.name.startsWith(NAMED_PAUSE_PREFIX) || !entry.name.endsWith('.json')) continue;
    const file = join(stateDir, entry.name);
    try {
      const pause: NamedPauseFile | null = JSON.parse(readFileSync(file, 'utf8'));
      if (pause?.schema === SCHEMA) stored.push({ ...pause, file });
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      // Another `pause` may have replaced the file since the listing, which then lacks its successor.
      if (code === 'ENOENT') return readStored(stateDir);
      if (!(error instanceof SyntaxError) && code !== 'EACCES') throw error;
    }
  }
  return stored.sort((a, b) => Date.parse(a.requestedAt) - Date.parse(b.requestedAt));
}

function unlessFailing<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Chooses which files are copied before a task's job, and on which disk each copy lies while the job runs. */
import { diskSpace } from '../platform/disk-space.js';
import type { Origin } from '../tasks/watched-job.js';
import { NEWEST_BYTES } from './spare-copies.js';

export interface Wanted {
  readonly origin: Origin;
  readonly bytes: number;
  /** The folder of the kept folder that takes the copy unless the state directory does. */
  readonly parent: string;
  readonly isInput: boolean;
  /** Whether it is copied even beyond 64 MiB. */
  readonly isUnlimited: boolean;
}

/** The bytes that new copies may take on one disk. */
export interface Room {
  bytes: number;
  spareBytes: number;
}

const MAX_COPIED_BYTES = 64 * 2 ** 20;
/** Each copy costs a flush, so a job makes at most 256 spare ones. */
const MIN_SPARE_BYTES = 256 * 2 ** 10;
/** Spare copies take at most this share of the free space, so that they do not fill the disk for their own job. */
const SPARE_SHARE = 1 / 16;
const RANKS: Readonly<Record<Origin, number>> = { foreign: 0, inherited: 0, edited: 1, own: 2 };

/** Chooses the files to copy: those with lasting copies first, spare ones last, and within each kind the smallest first. */
export function withinLimits<File extends Wanted>(files: readonly File[]): File[] {
  let leftBytes = MAX_COPIED_BYTES;
  return files
    .toSorted((a, b) => RANKS[a.origin] - RANKS[b.origin] || a.bytes - b.bytes)
    .filter(({ origin, bytes, isUnlimited }) => {
      if (isUnlimited && origin !== 'edited') return true;
      const counted = origin === 'own' ? Math.max(bytes, MIN_SPARE_BYTES) : bytes;
      if (counted > leftBytes) return isUnlimited;
      leftBytes -= counted;
      return true;
    });
}

/**
 * Sends the first 64 MiB of results to the state directory, as far as its disk has room. Beyond that, it sends a file
 * that the watch did not make, if the state directory could keep it as a spare copy. The task may not touch that file,
 * and must then not publish its copy. A spare copy that has room on neither disk is left out.
 */
export async function placeCopies<File extends Wanted>(
  files: readonly File[],
  inState: Room,
): Promise<{ toState: File[]; toKept: File[] }> {
  const state = { ...inState, bytes: Math.min(inState.bytes, MAX_COPIED_BYTES) };
  const beyond = { ...inState, bytes: Math.min(inState.bytes - state.bytes, NEWEST_BYTES) };
  const fitsState = (file: File): boolean =>
    takes(state, file) || (file.origin === 'foreign' && takes(beyond, { origin: 'own', bytes: file.bytes }));
  const rooms = new Map<string, Room>();
  const [toState, toKept]: [File[], File[]] = [[], []];
  // The copy of an inherited result ends in the kept folder in any case.
  const order = ({ origin, isUnlimited }: File): number => (isUnlimited ? 1 + Number(origin === 'inherited') : 0);
  for (const file of files.toSorted((a, b) => order(a) - order(b) || a.bytes - b.bytes)) {
    if (!file.isInput && fitsState(file)) toState.push(file);
    else if (file.origin !== 'own') toKept.push(file);
    else {
      const room = rooms.get(file.parent) ?? (await roomIn(file.parent));
      rooms.set(file.parent, room);
      if (takes(room, file)) toKept.push(file);
    }
  }
  return { toState, toKept };
}

/** @param reserveBytes the space that must stay free */
export async function roomIn(folder: string, reserveBytes = 0): Promise<Room> {
  const space = await diskSpace(folder).catch(() => undefined);
  if (!space?.totalBytes) return { bytes: MAX_COPIED_BYTES, spareBytes: MAX_COPIED_BYTES };
  return { bytes: space.freeBytes - reserveBytes, spareBytes: space.freeBytes * SPARE_SHARE };
}

/** Subtracts a copy from `room` if it fits. */
export function takes(room: Room, { origin, bytes }: Pick<Wanted, 'origin' | 'bytes'>): boolean {
  const spareBytes = origin === 'own' ? bytes : 0;
  if (bytes > room.bytes || spareBytes > room.spareBytes) return false;
  room.bytes -= bytes;
  room.spareBytes -= spareBytes;
  return true;
}

/**
 * Writes the status file atomically, with mode 0600. Readers detect a stuck bridge by the file's age. A bridge without
 * jobs leaves an unchanged file alone, so that the disk can sleep, and confirms it on a socket instead.
 */
import { join } from 'node:path';
import { type BridgeStatusFile, HOST_FILES, statusSocketOf, writeHostFile } from '@reelhost/daemon/host/host-files';
import type { StatusView } from './core/upstream.js';
import { fingerprintOf, openStatusSocket } from './status-socket.js';

/**
 * The file is written or checked at least this often, because its readers treat the bridge as stuck after 15 s. With a
 * job it is always written, because the remaining lease times count from the file's time.
 */
const REFRESH_MS = 5_000;

export interface StatusFile {
  /** Writes the file if the status has changed or needs a refresh. @returns the current status */
  update(): StatusView;
  /** Writes the file for the last time. */
  close(): void;
}

/**
 * Creates the status file. `facts` are its constant fields. At each update, `view` supplies the upstream's status and
 * `note` the details of a pause. The times in the status refer to `clock`.
 */
export function openStatusFile(
  file: { readonly stateDir: string; readonly name: keyof typeof HOST_FILES },
  facts: Pick<BridgeStatusFile, 'protocol' | 'gateway' | 'name' | 'kind' | 'version'>,
  clock: () => number,
  view: (now: number) => StatusView,
  note: () => Pick<BridgeStatusFile, 'pauseCode' | 'pauseNote' | 'pausedUntil'>,
): StatusFile {
  let since = new Date();
  let last = '';
  let shown = '';
  let writeAt = 0;
  const path = join(file.stateDir, HOST_FILES[file.name]);
  /** The file as this bridge wrote it. Undefined after a failed write. */
  let written: string | undefined;
  /** When the file was last known to be up to date. */
  let currentAt = clock();
  const socket = openStatusSocket(statusSocketOf(file.stateDir, file.name), () => clock() - currentAt);
  let lastError: { message: string; at: string } | null = null;
  const update = (): StatusView => {
    const at = clock();
    const current = view(at);
    const { reason, dialAt, ...rest } = current;
    // Serialise the status to detect a change. Omit the remaining lease times, because they change constantly.
    const fingerprint = JSON.stringify([reason, dialAt, rest, note()], (key, value) =>
      key === 'leaseLeftMs' ? undefined : value,
    );
    if (fingerprint === shown && at < writeAt) return current;
    writeAt = at + REFRESH_MS;
    const canConfirm = rest.jobs.length === 0 && written !== undefined && socket.isReachable();
    if (fingerprint === shown && canConfirm && fingerprintOf(path) === written) {
      currentAt = at;
      return current;
    }
    shown = fingerprint;
    const now = new Date();
    if (rest.state !== last) since = now;
    if (reason !== null && !rest.healthy) lastError = { message: reason, at: now.toISOString() };
    last = rest.state;
    const wallTime = (time: number): string => new Date(now.getTime() + time - at).toISOString();
    const status: BridgeStatusFile = {
      schema: 'reelhost.bridge-status/1',
      pid: process.pid,
      ...facts,
      ...rest,
      jobs: rest.jobs.map(({ pauseLimits, ...job }) => ({
        ...job,
        ...(pauseLimits && { resumeBy: wallTime(pauseLimits.finishBy), finishBy: wallTime(pauseLimits.finishBy) }),
        ...(pauseLimits?.continuesAt !== undefined && { continuesAt: wallTime(pauseLimits.continuesAt) }),
      })),
      since: since.toISOString(),
      ...(reason === null ? {} : { reason }),
      nextAttemptAt: dialAt === null ? null : wallTime(dialAt),
      ...note(),
      ...(lastError === null ? {} : { lastError }),
      updatedAt: now.toISOString(),
    };
    try {
      writeHostFile(file.stateDir, file.name, status);
      written = fingerprintOf(path);
      currentAt = at;
    } catch {
      written = undefined;
      // The disk may be full. Readers notice the failure by the age of the old file.
    }
    return current;
  };
  update();
  return {
    update,
    close() {
      socket.close();
      shown = '';
      update();
    },
  };
}

/** Writes the status file, 0600, always as a whole. Its age reveals a stuck bridge. */
import { type BridgeStatusFile, type HOST_FILES, writeHostFile } from '@reelhost/daemon/host-files';
import type { StatusView } from './core/upstream.js';

/** A visible change is written after this time at the latest. */
const LOOK_MS = 250;
/** The file is written at least this often. */
const REFRESH_MS = 5_000;

/**
 * Writes the file until the returned function is called. `facts`: what it holds besides the view of the core. `view` and
 * `note` are asked at each look. `clock` is the one of the view.
 */
export function openStatusFile(
  file: { readonly stateDir: string; readonly name: keyof typeof HOST_FILES },
  facts: Pick<BridgeStatusFile, 'protocol' | 'gateway' | 'name' | 'kind' | 'version'>,
  clock: () => number,
  view: (now: number) => StatusView,
  note: () => Pick<BridgeStatusFile, 'pauseCode' | 'pauseNote' | 'pausedUntil'>,
): () => void {
  let since = new Date();
  let last = '';
  let shown = '';
  let writeAt = 0;
  let lastError: { message: string; at: string } | null = null;
  const look = (): void => {
    const at = clock();
    const { reason, dialAt, ...rest } = view(at);
    // All that a reader would notice. Leases run down all the time, so they do not count.
    const appearance = JSON.stringify([reason, dialAt, rest, note()], (key, value) =>
      key === 'leaseLeftMs' ? undefined : value,
    );
    if (appearance === shown && at < writeAt) return;
    shown = appearance;
    writeAt = at + REFRESH_MS;
    const now = new Date();
    if (rest.state !== last) since = now;
    if (reason !== null && !rest.healthy) lastError = { message: reason, at: now.toISOString() };
    last = rest.state;
    const status: BridgeStatusFile = {
      schema: 'reelhost.bridge-status/1',
      pid: process.pid,
      ...facts,
      ...rest,
      since: since.toISOString(),
      ...(reason === null ? {} : { reason }),
      nextAttemptAt: dialAt === null ? null : new Date(now.getTime() + dialAt - at).toISOString(),
      ...note(),
      ...(lastError === null ? {} : { lastError }),
      updatedAt: now.toISOString(),
    };
    try {
      writeHostFile(file.stateDir, file.name, status);
    } catch {
      // A full disk: the old file shows it by its age.
    }
  };
  const timer = setInterval(look, LOOK_MS);
  timer.unref();
  look();
  return () => {
    clearInterval(timer);
    writeAt = 0;
    look();
  };
}

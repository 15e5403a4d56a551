/** Marks the jobs whose outcome a watch has not recorded yet, so that `clean` keeps them. A marker is an empty file. */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { awaitedMarker } from '@reelhost/daemon/encodes/output-marks';

export function setAwaited(stateDir: string, jobId: string, awaited: boolean): void {
  const file = awaitedMarker(stateDir, jobId);
  try {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    if (awaited) writeFileSync(file, '', { mode: 0o600 });
    else rmSync(file, { force: true });
  } catch {
    // Ignore the error, so that a full disk does not end the watch. The broker reports a full disk when the job is
    // submitted.
  }
}

export function isAwaited(stateDir: string, jobId: string): boolean {
  return existsSync(awaitedMarker(stateDir, jobId));
}

/**
 * Tells the steps of a script, also while the broker is down, that the script is being ended, so that they keep their
 * time to save. docs/reference/local-protocol.md, Steps, describes the marker.
 */
import { mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isJobId } from '@reelhost/protocol';

/** Sets a job's marker, or removes that of an earlier program. */
export function markEnding(sessionsDir: string | undefined, jobId: string, isSet: boolean): void {
  if (sessionsDir === undefined || !isJobId(jobId)) return;
  const output = join(dirname(sessionsDir), 'output');
  const marker = join(output, jobId, 'ending');
  try {
    // The broker could not use a folder that root has made.
    if (statSync(output).uid !== process.geteuid?.()) return;
    if (!isSet) return rmSync(marker, { force: true });
    mkdirSync(dirname(marker), { recursive: true, mode: 0o700 });
    writeFileSync(marker, '', { mode: 0o600, flag: 'wx' });
  } catch {
    // The marker exists, or this executor cannot write there. A broker that is up still gets `progress.ending`.
  }
}

/**
 * Reads `bridge.cancel.json`, which lists by id and epoch the remote jobs that the owner has cancelled. An epoch is
 * never used twice, so an old entry matches no job and need not be removed.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { type BridgeCancelFile, HOST_FILES, readHostFile } from '@reelhost/daemon/host/host-files';
import type { UpstreamInput } from './core/upstream.js';

/**
 * Returns a function that polls the file. It returns all listed cancels if the file has changed since the last call,
 * and nothing if the file is unchanged or unreadable.
 */
export function pollOwnerCancels(stateDir: string): () => UpstreamInput[] {
  const path = join(stateDir, HOST_FILES.bridgeCancel);
  let seen = '';
  return () => {
    try {
      const stat = statSync(path, { throwIfNoEntry: false });
      const version = stat === undefined ? '' : `${stat.ino} ${stat.mtimeMs}`;
      if (version === seen) return [];
      seen = version;
      const { jobs }: BridgeCancelFile = JSON.parse(readHostFile(stateDir, 'bridgeCancel'));
      return jobs.flatMap(({ jobId, epoch }) => (epoch === null ? [] : { kind: 'ownerCancelled', jobId, epoch }));
    } catch {
      return [];
    }
  };
}

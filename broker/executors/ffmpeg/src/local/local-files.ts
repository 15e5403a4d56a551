/**
 * Lets the validator inspect a local user's files, under the names that names.ts gives them. Links are followed,
 * because the user named them. Only local jobs get this view.
 */
import { closeSync, openSync, readdirSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { isDiskError } from '@reelhost/daemon/fs/disk-errors';
import type { SessionFiles } from '../core/argv/session-files.js';
import { type LocalNames, realPath } from './local-names.js';

/**
 * Returns the user's files for the validator. A file that a disk error hides counts as absent, and `onDiskError` gets
 * the error.
 */
export function localFiles(names: LocalNames, onDiskError?: (error: Error) => void): SessionFiles {
  const report = (error: unknown, path: string): void => {
    if (isDiskError(error)) onDiskError?.(Object.assign(error, { path: realPath(names, path) }));
  };
  const facts: SessionFiles['facts'] = (path) => {
    try {
      const stat = statSync(realPath(names, path), { bigint: true });
      const id = `${stat.dev}:${stat.ino}`;
      if (stat.isDirectory()) return { kind: 'directory', id };
      return stat.isFile() ? { kind: 'file', bytes: Number(stat.size), id, links: 1 } : { kind: 'other' };
    } catch (error) {
      report(error, path);
      return { kind: 'absent' };
    }
  };
  return {
    facts,
    listsOnlyPlainFiles: true,
    head(path, maxBytes) {
      if (facts(path).kind !== 'file') return undefined;
      const buffer = Buffer.alloc(maxBytes + 1);
      let length = 0;
      try {
        const file = openSync(realPath(names, path), 'r');
        try {
          for (let got = -1; got !== 0 && length < buffer.length; length += got)
            got = readSync(file, buffer, length, buffer.length - length, length);
        } finally {
          closeSync(file);
        }
      } catch (error) {
        report(error, path);
        return undefined;
      }
      return { bytes: buffer.toString('latin1', 0, Math.min(length, maxBytes)), whole: length <= maxBytes };
    },
    names(folder) {
      try {
        // Hide special files such as sockets from the validator. They are harmless, because ffmpeg writes in the job's
        // work folder and not in the user's folder.
        return readdirSync(realPath(names, folder)).filter((name) => facts(join(folder, name)).kind !== 'other');
      } catch (error) {
        report(error, folder);
        return [];
      }
    },
  };
}

/**
 * Detects that a file with an earlier step's output is rewritten while a step runs. A replay of the earlier step would
 * undo that change, and nothing would make it again. Appending to the file or removing it is no such change.
 */
import { createHash } from 'node:crypto';
import { type BigIntStats, closeSync, openSync, readSync, statSync } from 'node:fs';
import type { BrokerClient } from '@reelhost/sdk';
import { inspect } from '../connect/connection.js';
import { type RedirectLog, tryTo } from './redirect-log.js';
import { hasSucceeded } from './step-replays.js';

const fingerprint = ({ ino, size, mtimeNs, ctimeNs }: BigIntStats): string => `${ino}:${size}:${mtimeNs}:${ctimeNs}`;

/**
 * Call this before a step is requested, and the returned function when that step has run.
 * @param ownPath the step's own standard output. It grows with each step of a loop, so it is not hashed each time, and
 * counts as rewritten only if it was replaced or has shrunk.
 * @param since when the current attempt of the outermost job began. A file of an earlier attempt is not watched, because
 * the script may be about to empty it for a step that runs beside this one.
 */
export function watchRedirected(
  log: RedirectLog,
  ownPath: string | undefined,
  since: number,
): (job: string, step: string) => void {
  const entries = log.read();
  const hashes = new Map(entries.flatMap((e) => (e.kind === 'hashed' ? [[`${e.mark} ${e.path}`, e.sha256]] : [])));
  const paths = entries.flatMap((entry) => (entry.kind === 'written' && entry.run >= since ? entry.path : []));
  const watched = [...new Set(paths)].flatMap((path) => {
    const before = statsOf(path);
    if (before === undefined || before.size === 0n) return [];
    const mark = fingerprint(before);
    const known = hashes.get(`${mark} ${path}`);
    const sha256 = path === ownPath ? undefined : (known ?? hashOf(path, before.size));
    if (sha256 !== undefined && known === undefined) log.add({ kind: 'hashed', path, mark, sha256 });
    return { path, before, sha256 };
  });
  /** Whether the script has emptied the file for another of its steps, while this one ran in the background. */
  const isRedirectedAnew = (path: string, job: string): boolean =>
    log
      .read()
      .slice(entries.length)
      .some((e) => e.kind === 'written' && e.path === path && e.size === 0 && e.run === log.run && e.job !== job);
  return (job, step) => {
    for (const { path, before, sha256 } of watched) {
      const after = statsOf(path);
      if (after === undefined || fingerprint(after) === fingerprint(before)) continue;
      const isKept =
        after.size >= before.size &&
        (sha256 === undefined ? after.ino === before.ino : (hashOf(path, before.size) ?? sha256) === sha256);
      if (!isKept && !isRedirectedAnew(path, job)) log.add({ kind: 'rewritten', path, job, step });
    }
  };
}

/** Returns the name of a step that has rewritten the file since `jobId` wrote to it, and that will not run again. */
export async function findRewriter(
  client: BrokerClient,
  log: RedirectLog,
  path: string,
  jobId: string,
): Promise<string | undefined> {
  const entries = log.read().filter((entry) => entry.path === path);
  const at = entries.findIndex((entry) => entry.kind === 'written' && entry.job === jobId);
  for (const entry of at < 0 ? [] : entries.slice(at)) {
    if (entry.kind !== 'rewritten') continue;
    // A failed step that has run again is no longer known.
    const job = (await inspect(client, 'job', { id: entry.job }).catch(() => undefined))?.data;
    if (job !== undefined && (hasSucceeded(job) || job.passed === true)) return entry.step;
  }
  return undefined;
}

function statsOf(path: string): BigIntStats | undefined {
  const stats = tryTo(() => statSync(path, { bigint: true }));
  return stats?.isFile() === true ? stats : undefined;
}

/** Hashes the file's first `size` bytes. Undefined if they cannot be read. */
function hashOf(path: string, size: bigint): string | undefined {
  const fd = tryTo(() => openSync(path, 'r'));
  if (fd === undefined) return undefined;
  const hash = createHash('sha256');
  const chunk = Buffer.allocUnsafe(1 << 20);
  let left = Number(size);
  while (left > 0) {
    const read = tryTo(() => readSync(fd, chunk, 0, Math.min(chunk.length, left), null));
    if (!read) break;
    hash.update(chunk.subarray(0, read));
    left -= read;
  }
  closeSync(fd);
  return left === 0 ? hash.digest('hex') : undefined;
}

/**
 * Sets aside the orders whose jobs a damaged journal has lost. The broker's start would otherwise remove them as
 * leftovers, although an order can hold the only copy of a job's standard input.
 */
import { readdirSync, renameSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { hasOrdersFolder, ordersFolder } from '@reelhost/daemon/commands/command-order';
import { readClaims } from '@reelhost/daemon/commands/order-claims';
import { listJobFiles } from '@reelhost/daemon/encodes/local-run';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { flushFolderSync } from '@reelhost/daemon/platform/flush';

/**
 * Moves orders to `commands.damaged-STAMP` and `orders.damaged-STAMP`. The folders themselves stay, with the order of
 * any command that is being submitted, because that job goes into the journal that is opened next. The fingerprints of
 * outputs stay for their watch.
 * @param lostAmong selects the ids to move; by default all of them
 */
export function setOrdersAside(
  stateDir: string,
  stamp: string,
  lostAmong = (ids: readonly string[]): ReadonlySet<string> => new Set(ids),
): void {
  const folder = ordersFolder(stateDir);
  // A submitter creates its claim before its order, so list the orders first.
  const ofCommands = hasOrdersFolder(stateDir) ? readdirSync(folder).filter((name) => name.includes('.')) : [];
  const files = [
    ...ofCommands.map((name) => ({ path: join(folder, name), id: name.slice(0, name.indexOf('.')) })),
    ...listJobFiles(stateDir).filter(({ kind }) => kind !== '' && kind !== 'marks'),
  ];
  const claimed = new Set(readClaims(stateDir).flatMap((claim) => (claim.isAlive() ? claim.jobId : [])));
  const lost = lostAmong(files.map(({ id }) => id).filter((id) => !claimed.has(id)));
  const moved = files.flatMap(({ id, path }) => (lost.has(id) ? path : []));
  for (const from of new Set(moved.map(dirname))) {
    const aside = `${from}.damaged-${stamp}`;
    makePrivateFolder(aside);
    for (const path of moved) if (dirname(path) === from) renameSync(path, join(aside, basename(path)));
    for (const changed of [aside, from]) flushFolderSync(changed);
  }
}

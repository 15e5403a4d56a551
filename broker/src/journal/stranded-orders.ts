/**
 * Sets aside the orders whose jobs a damaged journal has lost. The broker's start would otherwise remove them as
 * leftovers, although an order can hold the only copy of a job's standard input.
 */
import { readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { hasOrdersFolder, ordersFolder } from '@reelhost/daemon/contracts/command-order';
import { readClaims } from '@reelhost/daemon/contracts/order-claims';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { flushFolderSync } from '@reelhost/daemon/platform/flush';

/**
 * Moves orders to `commands.damaged-STAMP`. The folder `commands` itself stays, with the order of any job that is being
 * submitted, because that job goes into the journal that is opened next.
 * @param lostAmong selects the ids to move; by default all of them
 */
export function setOrdersAside(
  stateDir: string,
  stamp: string,
  lostAmong = (ids: readonly string[]): ReadonlySet<string> => new Set(ids),
): void {
  if (!hasOrdersFolder(stateDir)) return;
  const folder = ordersFolder(stateDir);
  // A submitter creates its claim before its order, so list the orders first.
  const names = readdirSync(folder).filter((name) => name.includes('.'));
  const claimed = new Set(readClaims(stateDir).flatMap((claim) => (claim.isAlive() ? claim.jobId : [])));
  const idOf = (name: string): string => name.slice(0, name.indexOf('.'));
  const lost = lostAmong(names.map(idOf).filter((id) => !claimed.has(id)));
  if (lost.size === 0) return;
  const aside = `${folder}.damaged-${stamp}`;
  makePrivateFolder(aside);
  for (const name of names) if (lost.has(idOf(name))) renameSync(join(folder, name), join(aside, name));
  for (const changed of [aside, folder]) flushFolderSync(changed);
}

/** Reads the command that `rerun` copies from an encode's order. */
import { existsSync, readFileSync } from 'node:fs';
import { jobFile, pipedLists, readLocalOrder } from '@reelhost/daemon/encodes/local-run';
import { usage } from '../exit-codes.js';
import type { Command } from '../run/submit.js';

/** @throws CommandError usage if the order lacks something that the first run had */
export function repeatEncode(stateDir: string, id: string, hasChanges: boolean): Command {
  if (hasChanges) throw usage('--env and --stdin change only a queued command');
  const order = readLocalOrder(stateDir, id);
  if (order === null) throw usage('its ffmpeg command is no longer kept, or belongs to another user');
  if ((order.step ?? order.clears) !== undefined) throw usage('it is a part of another job');
  if (order.pipes !== undefined || pipedLists(order, stateDir, id).length > 0)
    throw usage('it used a pipe; repeat its "reelhost run" command');
  if (!existsSync(order.cwd)) throw usage(`its folder ${order.cwd} is gone`);
  if (order.gateway === undefined || order.gateway.tokenFile !== undefined) return order;
  const tokenFile = jobFile(stateDir, id, 'token');
  if (!existsSync(tokenFile))
    throw usage(`the gateway's token is not kept after a success; repeat its "reelhost run" command`);
  return { ...order, token: readFileSync(tokenFile, 'utf8') };
}

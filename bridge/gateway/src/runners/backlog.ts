/**
 * The memory that connections fill, all together. Each one has limits of its own, but somebody who knows the pool
 * credential can open any number of them. Strangers count, too.
 */

import type { Context } from '../context.js';
import type { Connection } from './connection.js';

const LOOK_EVERY_MS = 1_000;
/** The code for "try again later". Runners back off when they get it, and keep their results. */
export const TRY_LATER = 1013;

/** Looks once a second, until the clock stops. */
export function boundMemory(
  connections: ReadonlySet<Connection>,
  parts: Pick<Context, 'clock' | 'limits' | 'log'>,
): void {
  const { clock, limits, log } = parts;
  // Nearly all are idle: nothing has come in after their last message, so they have not even asked for an answer to a
  // ping. There are thousands of them, so nothing more is read of them.
  const busy = [...connections].filter(({ backlogBytes }) => backlogBytes > 0);
  for (const connection of busy) connection.cutIfSlow();
  // Strangers have their own bound. No runner ends because of them.
  for (const [group, most] of [
    [busy.filter(({ welcomed }) => welcomed === undefined), limits.maxStrangerBytesInAll],
    [busy.filter(({ welcomed }) => welcomed !== undefined), limits.maxBacklogBytesInAll],
  ] as const) {
    let total = group.reduce((sum, { backlogBytes }) => sum + backlogBytes, 0);
    if (total <= most) continue;
    for (const connection of group.sort((a, b) => b.backlogBytes - a.backlogBytes)) {
      if (total <= most) break;
      const { id, backlogBytes } = connection;
      total -= backlogBytes;
      log('warn', 'backlog.too_large', { connection: id, backlogBytes });
      connection.close(TRY_LATER, 'the gateway is overloaded');
      connection.cut();
    }
  }
  clock.at(clock.now() + LOOK_EVERY_MS, () => boundMemory(connections, parts));
}

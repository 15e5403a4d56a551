/**
 * Limits the memory that all connections use together. Each connection has its own limits, but anyone with the pool
 * credential can open any number of them. Unauthenticated connections are limited too.
 */

import type { Context } from '../context.js';
import type { Connection } from './connection.js';

const LOOK_EVERY_MS = 1_000;
/** The WebSocket close code for "try again later". Runners back off when they get it, and keep their results. */
export const TRY_LATER = 1013;

/**
 * Closes the connections with the most unprocessed input while the total of such input exceeds its limit. The check
 * repeats once a second until the gateway's clock is stopped.
 */
export function boundMemory(
  connections: ReadonlySet<Connection>,
  parts: Pick<Context, 'clock' | 'limits' | 'log'>,
): void {
  const { clock, limits, log } = parts;
  // Cut the connections that do not read what the gateway sends, such as its pongs to a flood of pings. Pings count
  // towards `backlogBytes` until the next message, so the idle connections, possibly thousands, can be skipped.
  const busy = [...connections].filter(({ backlogBytes }) => backlogBytes > 0);
  for (const connection of busy) connection.cutIfSlow();
  // Unauthenticated connections have their own limit, so that they cannot get a runner disconnected.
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

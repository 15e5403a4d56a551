/**
 * Sends the dashboard's live updates to one viewer, as server-sent events. An event has only the parts that have
 * changed since the last one. A viewer that does not read gets nothing new until it does.
 */
import type { ServerResponse } from 'node:http';
import type { Context } from '../context.js';
import { dashboardOf } from '../core/dashboard.js';
import { DATABASE_TROUBLE, type Question } from '../core/fleet.js';
import type { FleetWatch } from '../fleet/fleet-watch.js';
import type { Availability } from '../store/availability.js';
import { DatabaseAway } from '../store/database.js';

const EVERY_MS = 1_000;
/**
 * The maximum time between events, also during a database outage. Events must keep coming because proxies close silent
 * connections, and the dashboard reconnects after 30 s of silence.
 */
const SIGN_OF_LIFE_MS = 15_000;
/** How often the viewer's login is checked, so that the updates stop after a logout elsewhere. */
const CHECK_EVERY_MS = 30_000;

/** Sends updates until the viewer disconnects or `isAllowed` returns false. */
export function sendUpdates(
  { fleet, clock, log, availability }: Context & { readonly fleet: FleetWatch; readonly availability: Availability },
  response: ServerResponse,
  question: Question,
  isAllowed: () => Promise<boolean>,
): void {
  const sent = new Map<string, string>();
  let stopTimer = (): void => undefined;
  let [spokenAt, checkedAt] = [clock.now(), clock.now()];
  response.writeHead(200, {
    'content-type': 'text/event-stream; charset=utf-8',
    'cache-control': 'no-store',
    // Stops proxies such as nginx from buffering the events.
    'x-accel-buffering': 'no',
  });
  const changes = (view: object): string[] =>
    Object.entries(view).flatMap(([name, value]) => {
      const text = JSON.stringify(value);
      if (sent.get(name) === text) return [];
      sent.set(name, text);
      return [`${JSON.stringify(name)}:${text}`];
    });
  const send = (view: object): void => {
    const changed = changes(view);
    if (changed.length === 0 && clock.now() - spokenAt < SIGN_OF_LIFE_MS) return;
    spokenAt = clock.now();
    response.write(`data: {${[`"at":${spokenAt}`, ...changed].join(',')}}\n\n`);
  };
  const round = async (): Promise<void> => {
    const now = clock.now();
    if (now - checkedAt >= CHECK_EVERY_MS) {
      checkedAt = now;
      if (!(await isAllowed())) return void response.end('event: over\ndata: {}\n\n');
    }
    if (response.writableNeedDrain) return;
    const view = dashboardOf(await fleet.now(), await fleet.senders(), question);
    // A database that is locked or full can still be read.
    send({ trouble: availability.isAway ? DATABASE_TROUBLE : null, ...view });
  };
  const repeat = (): void => {
    round()
      .catch((cause: unknown) => {
        if (cause instanceof DatabaseAway) return send({ trouble: DATABASE_TROUBLE });
        log('error', 'page.failed', { error: String(cause) });
        send({ trouble: 'The gateway cannot update this page. Its log has the reason, under page.failed.' });
      })
      .finally(() => {
        if (!response.writableEnded && !response.destroyed) stopTimer = clock.at(clock.now() + EVERY_MS, repeat);
      });
  };
  response.once('close', () => stopTimer());
  repeat();
}

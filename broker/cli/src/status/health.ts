/** Implements `reelhost health`, which answers probes by its exit code: 0 healthy, 3 not running, 4 not healthy. */

import type { Trouble } from '../client/health/trouble.js';
import type { PathOptions } from '../config/paths.js';
import { ExitCode } from '../exit-codes.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { readHostStatus } from './host-status.js';

/** The codes of the problems that matter to `--live`: a daemon does not run or does not answer. */
const LIVE = new Set([
  'broker_not_running',
  'broker_stuck',
  'bridge_not_running',
  'bridge_stuck',
  'bridge_status_unreadable',
  'bencher_not_running',
  'bencher_stuck',
  'bencher_status_unreadable',
]);

/** Prints the host's health. With `options.live` it checks only whether the daemons answer. */
export async function health(options: PathOptions & { live?: boolean; json?: boolean }): Promise<number> {
  let found = await readHostStatus(options);
  // A live broker can refuse a request, and one that dies also fails it. Only a second try tells them apart.
  if (options.live === true && found.broker.code === 'broker_failed') found = await readHostStatus(options);
  const troubles = options.live === true ? found.troubles.filter(({ code }) => LIVE.has(code)) : found.troubles;
  const code =
    found.state === 'not_running' ? ExitCode.notRunning : troubles.length > 0 ? ExitCode.unhealthy : ExitCode.done;
  const mode = options.live === true ? 'live' : 'ready';
  const warnings: readonly Trouble[] = options.live === true ? [] : found.warnings;
  if (options.json !== true) for (const { message } of warnings) printNotice(`warning: ${message}`);
  if (options.json === true)
    printJson({
      schema: 'reelhost.health/1',
      /** `live` with `--live`, otherwise `ready`. */
      probe: mode,
      ok: code === ExitCode.done,
      troubles,
      /** Problems that may arise later. They do not affect `ok`. Empty with `--live`. */
      warnings,
    });
  else print(code === ExitCode.done ? 'ok' : troubles.map(({ message }) => message).join('; '));
  return code;
}

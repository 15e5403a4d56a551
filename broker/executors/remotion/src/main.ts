/**
 * Starts the Remotion executor, which serves workspace sessions in this host's container engine. Its ops are in ops/,
 * and the container sandbox that isolates a project is in box/.
 */
import { serveSessions } from '@reelhost/session-ops/serve';
import { openBoxes } from './box/boxes.js';
import { composeExecutor } from './compose.js';

export { checkHost } from './host-checks.js';
export { runRuntime } from './runtime/command.js';

/** Runs the executor until a signal ends it. `--help` lists the options; exit codes are those of `serveSessions`. */
export function run(argv: string[]): Promise<number> {
  return serveSessions(composeExecutor(openBoxes), argv);
}

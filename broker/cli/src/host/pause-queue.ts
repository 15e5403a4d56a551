/** Names a misspelt queue at `pause --queue`, which must still take a queue before its first job. */
import { endNamedPause } from '@reelhost/daemon/pauses/named-pauses';
import { withBroker } from '../client/connect/broker-access.js';
import { rereadGate } from '../client/health/broker-status.js';
import { declaredQueues, unknownQueueProblem } from '../client/jobs/known-queues.js';
import { hasJournal, type RunningHost } from '../config/paths.js';
import { usage } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import type { PauseOptions } from './pause.js';

/**
 * Call this before the pause is stored, because the pause itself makes its queue known. Call the returned check
 * afterwards, so that a slow broker does not delay the pause. The check warns of an unknown queue. With `--wait` it
 * ends the pause and throws, because scripts take success to mean that the jobs which they meant have ended.
 */
export async function prepareQueueCheck(
  name: string,
  host: RunningHost,
  options: PauseOptions,
): Promise<() => Promise<void>> {
  const declared = await declaredQueues(host);
  const waits = options.wait === true;
  const access = { ...options, stateDir: host.stateDir, isBrief: !waits };
  const findProblem = (): Promise<string | undefined> =>
    hasJournal(host.stateDir) && !declared.includes(name)
      ? withBroker(access, (client) => unknownQueueProblem(client, [name], declared))
      : unknownQueueProblem(undefined, [name], declared);
  return async () => {
    // The pause is in force, so a broker that does not answer costs only the warning.
    const problem = await (waits ? findProblem() : findProblem().catch(() => undefined));
    if (problem === undefined) return;
    if (!waits) return printNotice(`warning: ${problem}`);
    endNamedPause(host.stateDir, { kind: 'queue', name });
    await rereadGate(host.socket);
    throw usage(`${problem}\nto pause a queue before its first job, leave out --wait`);
  };
}

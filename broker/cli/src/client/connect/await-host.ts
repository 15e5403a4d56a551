/** Connects a command that waits for jobs to the host that is to finish them. It starts no host. */
import { setTimeout as wait } from 'node:timers/promises';
import type { BrokerClient, ClientOptions } from '@reelhost/sdk';
import { type RunningHost, startCommand } from '../../config/paths.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { enclosingJob } from '../caller/enclosing-job.js';
import { serviceStart } from '../caller/own-service.js';
import { parentShell } from '../caller/parent-shell.js';
import { asCommandError } from './broker-access.js';
import { codeOf } from './connection.js';
import { type AskOptions, askAcrossRestarts, isUpRunning } from './next-broker.js';
import { connectToSlowBroker } from './slow-broker.js';

/** How long a host that is just starting may take to listen. */
const HOST_WITHIN_MS = 10_000;
const MIN_TIMEOUTS = { connectTimeoutMs: HOST_WITHIN_MS, requestTimeoutMs: 30_000 };
const DIAL_EVERY_MS = 100;

/** Connects to the host's broker, and waits for one that is starting or restarting. @throws CommandError */
export async function awaitHost(
  options: AskOptions & { readonly ownsSteps?: boolean },
  command: string,
  onEvent?: ClientOptions['onEvent'],
): Promise<BrokerClient> {
  const withinJob = enclosingJob();
  const nested = withinJob !== undefined && {
    withinJob,
    timedWait: options.waitLimit !== undefined,
    passiveWait: true,
    shellPid: parentShell(),
    ownsSteps: options.ownsSteps,
  };
  const { waitLimit } = options;
  const settings = { ...nested, ...(onEvent && { onEvent }) };
  const appearsBy = performance.now() + HOST_WITHIN_MS;
  const tryConnect = async (host: RunningHost): Promise<BrokerClient | undefined> => {
    for (; ; await wait(DIAL_EVERY_MS)) {
      try {
        return await connectToSlowBroker(host, command, settings, { waitLimit, least: MIN_TIMEOUTS });
      } catch (cause) {
        const isAbsent = codeOf(cause) === 'not_running';
        const isLate = performance.now() >= appearsBy;
        if (isAbsent && (isLate || isUpRunning(host.stateDir))) return undefined;
        // Retry `socket_forbidden` too, because the socket's folder can briefly belong to root during a login.
        if (isLate || !(isAbsent || codeOf(cause) === 'socket_forbidden')) throw asCommandError(cause);
      }
    }
  };
  const client = await askAcrossRestarts(options, tryConnect, (answer) => answer === undefined);
  if (client !== undefined) return client;
  const message = `no host is running, so no job can finish; start it: ${serviceStart(options) ?? startCommand(options)}`;
  throw new CommandError(ExitCode.notRunning, message);
}

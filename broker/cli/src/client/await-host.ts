/** Connects a command that waits for jobs to the host that is to finish them. It starts no host. */
import type { BrokerClient, ClientOptions } from '@reelhost/sdk';
import { type RunningHost, startCommand } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { asCommandError } from './broker-access.js';
import { codeOf, connect } from './connection.js';
import { enclosingJob } from './enclosing-job.js';
import { type AskOptions, askAcrossRestarts } from './next-broker.js';
import { serviceStart } from './own-service.js';
import { parentShell } from './parent-shell.js';

/** How long a host that is just starting may take. */
const HOST_WITHIN_MS = 10_000;

/** @throws CommandError */
export async function awaitHost(
  options: AskOptions,
  command: string,
  onEvent?: ClientOptions['onEvent'],
): Promise<BrokerClient> {
  const withinJob = enclosingJob();
  const nested = withinJob !== undefined && {
    withinJob,
    timedWait: options.waitLimit !== undefined,
    passiveWait: true,
    shellPid: parentShell(),
  };
  const settings = { connectTimeoutMs: HOST_WITHIN_MS, ...nested, ...(onEvent && { onEvent }) };
  const tryConnect = ({ socket }: RunningHost): Promise<BrokerClient | undefined> =>
    connect(socket, command, settings).catch((cause: unknown) => {
      if (codeOf(cause) !== 'not_running') throw asCommandError(cause);
      return undefined;
    });
  const client = await askAcrossRestarts(options, tryConnect, (answer) => answer === undefined);
  if (client !== undefined) return client;
  const message = `no host is running, so no job can finish; start it: ${serviceStart(options) ?? startCommand(options)}`;
  throw new CommandError(ExitCode.notRunning, message);
}

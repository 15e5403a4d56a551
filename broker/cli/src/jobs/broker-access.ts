/**
 * Connects a command to the broker of the host, for one question. When no host runs, a broker alone answers from the
 * journal and ends again. Without an executor it runs nothing.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { BriefClient, BrokerError } from '@reelhost/sdk/brief-client';
import { COMMAND_FILE } from '../command-file.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { PARENT_PIPE_VARIABLE } from '../host/parent-pipe.js';
import { type PathOptions, type RunningHost, runningHost } from '../host/paths.js';
import { fieldsOf, numberOf } from '../status/json-fields.js';

const JOURNAL_FILE = 'broker.sqlite';
const CONNECT_WITHIN_MS = 2_000;
const ANSWER_WITHIN_MS = 10_000;
const LOOK_EVERY_MS = 20;
/** The highest limits: how long jobs are kept is decided by the broker of the host. */
const FORGETS_NOTHING = ['--retain-hours', '87600', '--retain-jobs', '100000000', '--retain-mib', '1048576'];

/** The host that is asked. */
export interface AskedHost extends RunningHost {
  /** False: its broker was started for this question only. */
  readonly runs: boolean;
}

/** @throws CommandError notRunning when nothing ever ran here, unhealthy when the broker does not answer */
export async function withBroker<T>(
  options: PathOptions,
  use: (client: BriefClient, host: AskedHost) => Promise<T>,
): Promise<T> {
  const host = runningHost(options);
  let client: BriefClient | undefined;
  let endBroker: (() => Promise<void>) | undefined;
  try {
    client = await reach(host.socket);
    const runs = client !== undefined;
    if (client === undefined && (host.hint !== null || !existsSync(join(host.stateDir, JOURNAL_FILE)))) {
      const advice = host.hint ?? 'begin with: reelhost run --preset web-1080p in.mov';
      throw new CommandError(
        ExitCode.notRunning,
        `nothing has run here yet, ${host.stateDir} has no journal; ${advice}`,
      );
    }
    for (const until = Date.now() + ANSWER_WITHIN_MS; client === undefined; client = await reach(host.socket)) {
      const started = await startBroker(host);
      if (typeof started !== 'number') endBroker = started;
      // Another command may have the journal for a moment.
      else if (started !== ExitCode.alreadyRunning || Date.now() > until) {
        throw new CommandError(ExitCode.unhealthy, 'the journal cannot be read; see: reelhost doctor');
      }
    }
    return await use(client, { ...host, runs });
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
    throw new CommandError(ExitCode.unhealthy, `the broker: ${error.message}`, { cause: error });
  } finally {
    if (client !== undefined && endBroker !== undefined) await untilAlone(client).catch(() => undefined);
    client?.close();
    await endBroker?.();
  }
}

/** Other commands may have found this broker. They need it for a moment only. */
async function untilAlone(client: BriefClient): Promise<void> {
  for (const until = Date.now() + ANSWER_WITHIN_MS; Date.now() < until; await wait(LOOK_EVERY_MS)) {
    const { connections } = fieldsOf((await client.inspect('stats')).data);
    if ((numberOf(connections) ?? 1) <= 1) return;
  }
}

/** Tries twice: a broker that another command had for a moment may just end. */
async function reach(socketPath: string): Promise<BriefClient | undefined> {
  return connect(socketPath).catch((error) => {
    if (error.code !== 'connect_timeout') throw error;
    return connect(socketPath);
  });
}

async function connect(socketPath: string): Promise<BriefClient | undefined> {
  try {
    return await BriefClient.connect({
      socketPath,
      software: 'reelhost jobs',
      connectTimeoutMs: CONNECT_WITHIN_MS,
      requestTimeoutMs: ANSWER_WITHIN_MS,
    });
  } catch (error) {
    if (error instanceof BrokerError && error.code === 'not_running') return undefined;
    throw error;
  }
}

/** @returns a function that ends it; the exit code when it could not start */
async function startBroker({ socket, stateDir }: RunningHost): Promise<(() => Promise<void>) | number> {
  const places = ['--socket', socket, '--state-dir', stateDir];
  const child = spawn(process.execPath, [COMMAND_FILE, 'broker', ...places, ...FORGETS_NOTHING], {
    // It ends with this process, also after a kill.
    env: { ...process.env, [PARENT_PIPE_VARIABLE]: '1' },
    stdio: ['pipe', 'ignore', 'pipe'],
  });
  const ended = once(child, 'exit').then(([code]) => Number(code ?? ExitCode.unexpected));
  const ready = new Promise<undefined>((resolve) => {
    let log = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      log += text;
      if (log.includes('"broker.ready"')) resolve(undefined);
    });
  });
  const code = await Promise.race([ready, ended]);
  if (code !== undefined) return code;
  return async () => {
    child.kill('SIGTERM');
    await ended;
  };
}

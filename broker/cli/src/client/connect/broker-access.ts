/**
 * Connects a command to the host's broker for a few requests. When no host runs, the command borrows the journal: it
 * starts a temporary broker on a private socket, which no executor or producer finds. A host that starts kills the
 * temporary broker, and the command then sends its requests to the host.
 */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { type BrokerClient, BrokerError } from '@reelhost/sdk';
import { COMMAND_FILE } from '../../command-file.js';
import { PARENT_PIPE_VARIABLE } from '../../config/parent-pipe.js';
import { hasJournal, type RunningHost, runningHost } from '../../config/paths.js';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { otherMachineHint } from '../state-dir/status-file.js';
import { connect } from './connection.js';
import { type AskOptions, askAcrossRestarts } from './next-broker.js';
import { HostTooOld } from './older-host.js';
import { connectToSlowBroker } from './slow-broker.js';

const BRIEF_LIMITS = { connectTimeoutMs: 4_000, requestTimeoutMs: 10_000 };
/** The reply timeout of a command that neither submits nor waits. */
const ANSWER_WITHIN_MS = 60_000;
/** Longest wait for a journal that other commands or a starting host have locked. */
const JOURNAL_WITHIN_MS = 60_000;
const RETRY_MS = 200;
/** If TMPDIR is longer than this, the temporary broker's socket goes under /tmp, to keep its path short enough. */
const MAX_TMPDIR_BYTES = 70;

/**
 * Maps request fields to the flags or words that the user knows. If the broker's error message begins with one of these
 * fields, the field is replaced.
 */
const FLAGS_OF_FIELDS: ReadonlyMap<string, string> = new Map([
  ...['priority', 'retries', 'queue', 'after', 'uses', 'cron', 'timezone'].map((name) => [name, `--${name}`] as const),
  ['timeout_ms', '--timeout, in milliseconds,'],
  ['declaration_id', '--name'],
  ['task', "the task's name"],
  ['cwd', 'the current folder'],
  ['args', "the job's arguments"],
]);

export interface AccessOptions extends AskOptions {
  /** Whether the command can do without the answer, and so does not wait for a slow broker. */
  readonly isBrief?: boolean;
}

/** The host that receives a command's requests. */
export interface AskedHost extends RunningHost {
  /** False if no host runs, and a temporary broker was started for this command. */
  readonly runs: boolean;
}

/**
 * Calls `use` with a connection to the host's broker, or to a temporary broker. `use` is called again if the broker
 * goes away meanwhile, so it must print nothing.
 * @throws CommandError notRunning when nothing ever ran here, unhealthy when the broker does not answer or stays
 * unavailable
 */
export async function withBroker<T>(
  options: AccessOptions,
  use: (client: BrokerClient, host: AskedHost) => Promise<T>,
): Promise<T> {
  for (const until = Date.now() + JOURNAL_WITHIN_MS; Date.now() < until; await wait(RETRY_MS * Math.random())) {
    const askHost = (host: RunningHost): Promise<{ readonly value: T } | undefined> =>
      ask(host, options, (client) => use(client, { ...host, runs: true }));
    const ofHost = await askAcrossRestarts(options, askHost, (answer) => answer === undefined);
    if (ofHost !== undefined) return ofHost.value;
    const host = runningHost(options);
    const answer = await borrowJournal(host, (socket) =>
      ask({ ...host, socket }, options, (client) => use(client, { ...host, runs: false })),
    );
    if (answer !== undefined) return answer.value;
  }
  throw unreadable(runningHost(options).stateDir);
}

/**
 * Calls `use` with a temporary broker on a journal, and never with the host on that directory's socket, which may be
 * another directory's by now. Returns undefined if a broker holds the journal. @throws CommandError
 */
export async function withJournal<T>(
  stateDir: string,
  use: (client: BrokerClient) => Promise<T>,
): Promise<T | undefined> {
  const host = runningHost({ stateDir });
  return (await borrowJournal(host, (socket) => ask({ ...host, socket }, {}, use)))?.value;
}

/** Converts a `BrokerError` to a `CommandError` with a suitable exit code. Any other error is returned unchanged. */
export function asCommandError(error: unknown): unknown {
  if (!(error instanceof BrokerError)) return error;
  const isMistake = /^invalid_|^unknown_(?!outcome)|not_found$|_too_large$|_conflict$/.test(error.code);
  if (isMistake || error.details.reason === 'args_bytes') {
    const message = error.message.replace(/^\w+(?= )/, (field) => FLAGS_OF_FIELDS.get(field) ?? field);
    return new CommandError(ExitCode.usage, message.replace(' without NUL', ''), { cause: error });
  }
  if (error.code === 'capacity')
    return new CommandError(ExitCode.tryAgain, `the queue is full: ${error.message}`, { cause: error });
  const message =
    error.details.reason === 'stopping'
      ? 'the host is stopping; try again when its running jobs have ended (see: reelhost status)'
      : `the broker: ${error.message}`;
  return new CommandError(ExitCode.unhealthy, message, { cause: error });
}

/** Connects and calls `use`. Returns undefined if no broker listens, or if the connection is lost. */
async function ask<T>(
  host: RunningHost,
  { isBrief, wait, submits, waitLimit }: AccessOptions,
  use: (client: BrokerClient) => Promise<T>,
): Promise<{ readonly value: T } | undefined> {
  let client: BrokerClient | undefined;
  try {
    const withinMs = wait === true || submits === true ? undefined : ANSWER_WITHIN_MS;
    client = await (isBrief === true
      ? connect(host.socket, 'jobs', { ...BRIEF_LIMITS, reconnect: false })
      : connectToSlowBroker(host, 'jobs', { reconnect: false }, { withinMs, waitLimit, least: BRIEF_LIMITS }));
    return { value: await use(client) };
  } catch (error) {
    if (error instanceof HostTooOld) throw error;
    const isRefusal = error instanceof BrokerError && !['not_running', 'unavailable'].includes(error.code);
    if (client === undefined ? isRefusal : client.isConnected) throw asCommandError(error);
    return undefined;
  } finally {
    await client?.close();
  }
}

/** Runs a temporary broker for the duration of `use`. Returns undefined if another broker holds the journal. */
async function borrowJournal<T>(
  { stateDir, hint }: RunningHost,
  use: (socket: string) => Promise<T | undefined>,
): Promise<T | undefined> {
  if (hint !== null || !hasJournal(stateDir)) {
    const advice = hint ?? 'begin with: reelhost run --preset web-1080p in.mov';
    throw new CommandError(ExitCode.notRunning, `no job has run here yet (${stateDir} has no journal); ${advice}`);
  }
  const { spawn } = await import('node:child_process');
  const folder = mkdtempSync(join(Buffer.byteLength(tmpdir()) > MAX_TMPDIR_BYTES ? '/tmp' : tmpdir(), 'reelhost-'));
  const socket = join(folder, 'b.sock');
  const flags = ['--borrow', '--socket', socket, '--state-dir', stateDir];
  const child = spawn(process.execPath, [COMMAND_FILE, 'broker', ...flags], {
    // The pipe makes the broker exit with this process, even if this process is killed.
    env: { ...process.env, [PARENT_PIPE_VARIABLE]: '1' },
    stdio: ['pipe', 'ignore', 'pipe'],
  });
  const ended = once(child, 'exit').then(([code]) => code as number | null);
  const ready = new Promise<'ready'>((resolve) => {
    let log = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      log += text;
      if (log.includes('"broker.ready"')) resolve('ready');
    });
  });
  try {
    const start = await Promise.race([ready, ended]);
    if (start === 'ready') return await use(socket);
    if (start === ExitCode.alreadyRunning || child.signalCode === 'SIGKILL') return undefined;
    throw unreadable(stateDir);
  } finally {
    child.kill('SIGTERM');
    await ended;
    rmSync(folder, { recursive: true, force: true });
  }
}

function unreadable(stateDir: string): CommandError {
  return new CommandError(
    ExitCode.unhealthy,
    `the journal cannot be read; see: reelhost doctor${otherMachineHint(stateDir)}`,
  );
}

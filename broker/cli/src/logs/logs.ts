/** Implements `reelhost logs`, which prints what the host and its components wrote, even after they have stopped. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { shellWord } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { withBroker } from '../client/connect/broker-access.js';
import { ANSWER_WITHIN_MS, askBroker } from '../client/health/broker-status.js';
import { findJob } from '../client/jobs/job-ids.js';
import { untilStopped } from '../client/progress/job-progress.js';
import { readHostLog } from '../client/state-dir/host-log.js';
import { eventLines, readLine } from '../client/state-dir/log-line.js';
import { describeStep } from '../client/steps/steps.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import type { LoggedEvent } from '../core/log-format.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { type ColorFlag, colorsFor, print, printJson, printNotice } from '../terminal/terminal.js';
import { namesJob } from './job-log.js';
import { partFilter } from './part-log.js';

/** The default number of lines shown. */
const SHOWN = 200;
/** How often to ask whether a job has ended. After its end, the command waits this long for its last log lines. */
const POLL_MS = 500;
/** Without a host the polls are less frequent, because each one starts a temporary broker. */
const JOURNAL_POLL_MS = 5_000;

/** The options of `logs`. */
export interface LogsOptions extends PathOptions {
  /** The name of a component, in the form that `restart` accepts. */
  readonly name?: string | undefined;
  readonly follow?: boolean;
  /** A job's id, or its first characters. */
  readonly job?: string;
  readonly since?: Date;
  readonly lines?: number;
  readonly json?: boolean;
  readonly color?: ColorFlag;
}

/** Prints the end of the log. With `follow` it also prints new lines, until interrupted or until `job` has ended. */
export async function logs(options: LogsOptions): Promise<number> {
  const { stateDir, hint } = runningHost(options);
  if (!existsSync(join(stateDir, HOST_FILES.hostLog))) {
    const advice = hint ?? '"reelhost up" and "reelhost run" keep one; a daemon that runs alone logs to its stderr';
    throw new CommandError(ExitCode.notRunning, `there is no log in ${stateDir}: ${advice}`);
  }
  const isOfPart = options.name === undefined ? undefined : await partFilter(stateDir, options.name);
  if (options.job !== undefined && options.json !== true) await printStepNotice(options.job, options);
  const colors = colorsFor(process.stdout, options.color);
  const show = (event: LoggedEvent): void => {
    if (options.json === true) printJson(event, true);
    else print(...eventLines(event, 0, colors));
  };
  const isAll = options.since !== undefined || options.job !== undefined;
  const maxLines = options.lines ?? (isAll ? Number.POSITIVE_INFINITY : SHOWN);
  const interrupted = new AbortController();
  process.once('SIGINT', () => interrupted.abort()).once('SIGTERM', () => interrupted.abort());
  let hasEnded = false;
  if (options.follow === true && options.job !== undefined) {
    void untilJobEnds(options.job, options, interrupted.signal).then(() => {
      hasEnded = true;
    });
  }
  // Collect the existing lines, because only the last of them are shown. New lines are then shown as they arrive.
  let past: LoggedEvent[] | null = [];
  const showPast = (): void => {
    for (const event of past?.slice(-maxLines) ?? []) show(event);
    past = null;
  };
  for await (const line of readHostLog(stateDir, options.follow === true ? interrupted.signal : undefined)) {
    if (line === null && hasEnded) break;
    if (line === null) showPast();
    else if (line !== '') {
      const event = readLine(line);
      if (!isWanted(event, options) || isOfPart?.(event) === false) continue;
      if (past === null) show(event);
      else past.push(event);
      if (past !== null && past.length > 2 * maxLines) past = past.slice(-maxLines);
    }
  }
  if (past?.length === 0 && options.job !== undefined && options.json !== true) {
    const line = options.name === undefined ? 'line' : `line of ${options.name}`;
    const advice = `what its programs wrote: reelhost jobs ${shellWord(options.job)} --log`;
    print(`no ${line} names the job ${options.job}; ${advice}`);
  }
  showPast();
  return ExitCode.done;
}

/**
 * If the job is a step, prints its name and the job that it belongs to. It waits only briefly for the broker and
 * ignores errors, because the log is needed most when the broker is stuck.
 */
async function printStepNotice(id: string, options: PathOptions): Promise<void> {
  const { socket } = runningHost(options);
  const ask = async (client: BrokerClient): Promise<string | undefined> =>
    describeStep(client, await findJob(client, id));
  const asked = existsSync(socket)
    ? askBroker(socket, ANSWER_WITHIN_MS, ask)
    : withBroker({ ...options, brokerWithinMs: 0, isBrief: true }, ask);
  const step = await asked.catch(() => undefined);
  if (step !== undefined) printNotice(step);
}

/** Polls until the job has ended. An unknown job is no error, because a gateway's job may still arrive. */
async function untilJobEnds(id: string, options: PathOptions, signal: AbortSignal): Promise<void> {
  for (let hasEnded = false; !hasEnded && !signal.aborted; ) {
    let pauseMs = JOURNAL_POLL_MS;
    hasEnded = await withBroker({ ...options, brokerWithinMs: 0, isBrief: true }, async (client, { runs }) => {
      if (runs) pauseMs = POLL_MS;
      const job = await findJob(client, id);
      return job.endedAt !== null && untilStopped(client, job.id);
    }).catch(() => false);
    await wait(hasEnded ? POLL_MS : pauseMs, undefined, { ref: false });
  }
}

function isWanted(event: LoggedEvent, { job, since }: LogsOptions): boolean {
  if (since !== undefined && Date.parse(String(event['time'])) < since.getTime()) return false;
  return job === undefined || namesJob(event, job);
}

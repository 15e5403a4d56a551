/** `reelhost logs`: what the host and its parts wrote, also when none runs any more. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { HOST_FILES } from '@reelhost/daemon/host-files';
import { readHostLog } from '../client/host-log.js';
import { eventLines, readLine } from '../client/log-line.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import type { LoggedEvent } from '../core/narration.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { type ColorFlag, colorsFor, print, printJson } from '../terminal/terminal.js';
import { namesJob } from './job-log.js';

/** Lines that are shown when nobody asks for a number. */
const SHOWN = 200;

/** The options of `logs`. */
export interface LogsOptions extends PathOptions {
  readonly follow?: boolean;
  /** The first characters of an id suffice. */
  readonly job?: string;
  readonly since?: Date;
  readonly lines?: number;
  readonly json?: boolean;
  readonly color?: ColorFlag;
}

/** Prints the end of the log, and with `follow` what comes, until interrupted. */
export async function logs(options: LogsOptions): Promise<number> {
  const { stateDir, hint } = runningHost(options);
  if (!existsSync(join(stateDir, HOST_FILES.hostLog))) {
    const advice = hint ?? '"reelhost up" and "reelhost run" keep one; a daemon that runs alone logs to its stderr';
    throw new CommandError(ExitCode.notRunning, `there is no log in ${stateDir}: ${advice}`);
  }
  const colors = colorsFor(process.stdout, options.color);
  const show = (event: LoggedEvent): void => {
    if (options.json === true) printJson(event, true);
    else print(...eventLines(event, 0, colors));
  };
  const isAll = options.since !== undefined || options.job !== undefined;
  const most = options.lines ?? (isAll ? Number.POSITIVE_INFINITY : SHOWN);
  const interrupted = new AbortController();
  process.once('SIGINT', () => interrupted.abort()).once('SIGTERM', () => interrupted.abort());
  // The past is collected, because only its end is shown. Then each line is shown as it comes.
  let past: LoggedEvent[] | null = [];
  const showPast = (): void => {
    for (const event of past?.slice(-most) ?? []) show(event);
    past = null;
  };
  for await (const line of readHostLog(stateDir, options.follow === true ? interrupted.signal : undefined)) {
    if (line === null) showPast();
    else if (line !== '') {
      const event = readLine(line);
      if (!isWanted(event, options)) continue;
      if (past === null) show(event);
      else past.push(event);
      if (past !== null && past.length > 2 * most) past = past.slice(-most);
    }
  }
  if (past?.length === 0 && options.job !== undefined && options.json !== true) {
    print(`no line names the job ${options.job}; what its programs wrote: reelhost jobs ${options.job} --log`);
  }
  showPast();
  return ExitCode.done;
}

function isWanted(event: LoggedEvent, { job, since }: LogsOptions): boolean {
  if (since !== undefined && Date.parse(String(event['time'])) < since.getTime()) return false;
  return job === undefined || namesJob(event, job);
}

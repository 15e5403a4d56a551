/** `reelhost pause` and `resume`. */
import { readHostFile } from '@reelhost/daemon/host-files';
import { isPausedNow, readGate } from '@reelhost/daemon/work-gate';
import type { HostPolicy } from '@reelhost/protocol';
import { versionWarnings } from '../client/host-version.js';
import { locateNamedHost } from '../client/locate-host.js';
import { OLDER_BRIDGE } from '../client/owner-endings.js';
import { isUpStopping, readUpStatus } from '../client/status-file.js';
import { describeGate } from '../client/work-gate.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { ExitCode } from '../exit-codes.js';
import { count, formatMoment } from '../terminal/amounts.js';
import { cut, TITLE_CHARS } from '../terminal/table.js';
import { print, printJson, remark } from '../terminal/terminal.js';
import { type Heard, pauseHost, resumeHost } from './pause-control.js';
import { awaitEffect, describeEffect, NO_JOB_RUNS, readRemoteWork, withClosedSessions } from './pause-now.js';
import { askWhatRuns, untilNothingRuns, workLeft } from './work-left.js';

/** The options of `pause`. */
export interface PauseOptions extends PathOptions {
  readonly note?: string;
  /** Milliseconds. */
  readonly for?: number;
  /** Suspend running work. */
  readonly now?: boolean;
  /** Return when nothing runs any more. */
  readonly wait?: boolean;
  readonly json?: boolean;
}

/** Takes no new work. Says what still runs. */
export async function pause(given: PauseOptions): Promise<number> {
  const options = await locateNamedHost(given);
  const { now = false } = options;
  const wasSuspended = isPausedNow(readGate(runningHost(options).stateDir));
  const since = Date.now();
  const remote = await readRemoteWork(options);
  const { heard, until } = await pauseHost(options, { now, note: options.note, forMs: options.for });
  const exempt = exemptions(options);
  const how = until === null ? 'until "reelhost resume"' : `until ${formatMoment(new Date(until))}`;
  if (now) {
    const seen = await awaitEffect(options, remote, options.json === true && options.wait === true);
    const effect = await withClosedSessions(options, seen, since);
    const running = effect.notSuspended.length + effect.stopping;
    const code = answer(options, { paused: true, heard, until, running, exempt, now, ...effect }, `paused ${how}`);
    if (options.json === true) return code;
    print(...describeEffect(effect, options.wait === true, until), ...exemptLines(exempt));
    const up = readUpStatus(runningHost(options).stateDir);
    if (effect.suspended.length > 0 && up !== null && isUpStopping(up))
      print(
        'The host is stopping, and may wait for them. "reelhost resume" or another "reelhost stop" continues them.',
      );
    if (remote.jobs.some(({ from, isReplayed }) => from === 'gateway' && isReplayed === undefined))
      remark(OLDER_BRIDGE);
    if (running > 0) await warnOfOlderHost(options);
    if (options.wait !== true || running === 0) return code;
    await awaitEffect(options, remote, true);
    print(NO_JOB_RUNS);
    return code;
  }
  if (options.json === true) {
    if (options.wait === true) await untilNothingRuns(options);
    const { jobs } = await workLeft(options);
    return answer(options, { paused: true, heard, until, running: jobs, exempt }, '');
  }
  const code = answer(options, { paused: true, heard, until }, `no new work ${how}`);
  if (wasSuspended) print('Suspended jobs continue. To suspend them again: reelhost pause --now');
  if (options.wait === true) await untilNothingRuns(options);
  const { jobs, first } = await workLeft(options);
  for (const line of exemptLines(exempt)) print(line);
  if (jobs === 0) print(NO_JOB_RUNS);
  else
    print(
      `${count(jobs, 'job')} still running (${cut(first?.what ?? '', TITLE_CHARS)}). To wait for the end: reelhost pause --wait`,
    );
  return code;
}

/** Lets the host take work again. */
export async function resume(given: PathOptions & { json?: boolean }): Promise<number> {
  const options = await locateNamedHost(given);
  const heard = await resumeHost(options);
  const gate = readGate(runningHost(options).stateDir);
  const text = gate.isOpen ? 'resumed' : `resumed, but its [guest] rules still hold work: ${describeGate(gate)}`;
  return answer(options, { paused: false, heard, until: null }, text);
}

function answer(
  options: { json?: boolean },
  answered: { paused: boolean; heard: Heard; until: string | null; running?: number; exempt?: string[]; now?: true },
  text: string,
): number {
  const because = {
    yes: '',
    'not-running': '',
    silent: '; the bridge runs but has not confirmed it: see "reelhost status"',
  }[answered.heard];
  if (options.json === true) printJson({ schema: 'reelhost.pause/1', ...answered });
  else print(`${text}${because}`);
  return answered.heard === 'silent' ? ExitCode.unhealthy : ExitCode.done;
}

/** A host before 0.4.0 takes `--now` for a plain pause. */
async function warnOfOlderHost(options: PathOptions): Promise<void> {
  const up = readUpStatus(runningHost(options).stateDir);
  for (const { message, fix } of versionWarnings((await askWhatRuns(options)).stats?.version, up))
    remark(`${message}, and may not support --now; ${fix}`);
}

function exemptLines(exempt: readonly string[]): string[] {
  return exempt.length === 0 ? [] : [`Jobs of ${exempt.join(', ')} still start (ignore_pause).`];
}

/** The executors and tasks that go on, from the policy of the running host. */
function exemptions(options: PathOptions): string[] {
  try {
    const { executors, tasks } = JSON.parse(readHostFile(runningHost(options).stateDir, 'brokerPolicy')) as HostPolicy;
    return [executors, tasks].flatMap((table = {}) => Object.keys(table).filter((name) => table[name]?.ignore_pause));
  } catch {
    return [];
  }
}

/**
 * `reelhost pause` and `resume`. They write a file in the state directory, which broker and bridges watch. So they work
 * while the host is down, and a pause survives restarts.
 */
import { existsSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { type BridgeControlFile, MAX_NOTE_CHARS, readHostFile, writeHostFile } from '@reelhost/daemon/host-files';
import { takeStateFolder } from '@reelhost/daemon/private-folder';
import { readGate } from '@reelhost/daemon/work-gate';
import type { HostPolicy } from '@reelhost/protocol';
import { readLiveBridges } from '../client/bridge-status.js';
import { rereadGate } from '../client/broker-status.js';
import { describeGate } from '../client/work-gate.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { count, formatMoment } from '../terminal/amounts.js';
import { cut, TITLE_CHARS } from '../terminal/table.js';
import { print, printJson } from '../terminal/terminal.js';
import { untilNothingRuns, workLeft } from './work-left.js';

const HEARD_WITHIN_MS = 5_000;
const LOOK_EVERY_MS = 100;

/** The options of `pause`. */
export interface PauseOptions extends PathOptions {
  readonly note?: string;
  /** Milliseconds. */
  readonly for?: number;
  /** Return when nothing runs any more. */
  readonly wait?: boolean;
  readonly json?: boolean;
}

/** Takes no new work. Says when the computer is free for its owner. */
export async function pause(options: PauseOptions): Promise<number> {
  if (options.note !== undefined && options.note.length > MAX_NOTE_CHARS) {
    throw new CommandError(
      ExitCode.usage,
      `--note may have ${MAX_NOTE_CHARS} characters; this one has ${options.note.length}`,
    );
  }
  const until = options.for === undefined ? undefined : new Date(Date.now() + options.for).toISOString();
  const heard = await ask(options, {
    paused: true,
    ...(options.note !== undefined && { note: options.note }),
    ...(until !== undefined && { until }),
  });
  const exempt = exemptions(options);
  const how = until === undefined ? 'until "reelhost resume"' : `until ${formatMoment(new Date(until))}`;
  if (options.json === true) {
    if (options.wait === true) await untilNothingRuns(options);
    const { jobs } = await workLeft(options);
    return answer(options, { paused: true, heard, until: until ?? null, running: jobs, exempt }, '');
  }
  const code = answer(options, { paused: true, heard, until: until ?? null }, `no new work ${how}`);
  if (options.wait === true) await untilNothingRuns(options);
  const { jobs, first } = await workLeft(options);
  if (exempt.length > 0) print(`Jobs of ${exempt.join(', ')} still start (ignore_pause).`);
  if (jobs === 0) print(exempt.length > 0 ? 'Nothing runs now.' : 'Nothing runs: the computer is yours.');
  else
    print(
      `${count(jobs, 'job')} still in work (${cut(first?.what ?? '', TITLE_CHARS)}). To wait for the end: reelhost pause --wait`,
    );
  return code;
}

/** Lets the host take work again. */
export async function resume(options: PathOptions & { json?: boolean }): Promise<number> {
  const heard = await ask(options, { paused: false });
  const gate = readGate(runningHost(options).stateDir);
  const text = gate.isOpen ? 'resumed' : `resumed, but its [guest] rules still hold work: ${describeGate(gate)}`;
  return answer(options, { paused: false, heard, until: null }, text);
}

/** The bridge's reaction. `silent`: it runs, but has not confirmed in time. */
type Heard = 'yes' | 'not-running' | 'silent';

function answer(
  options: { json?: boolean },
  answered: { paused: boolean; heard: Heard; until: string | null; running?: number; exempt?: string[] },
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

async function ask(options: PathOptions, wish: Pick<BridgeControlFile, 'paused' | 'note' | 'until'>): Promise<Heard> {
  const { stateDir, socket, hint } = runningHost(options);
  if (options.stateDir === undefined && !existsSync(stateDir)) {
    const advice = hint ?? 'name the state directory of yours with --state-dir';
    throw new CommandError(ExitCode.notRunning, `no host has run here yet (${stateDir} does not exist): ${advice}`);
  }
  const requestedAt = new Date().toISOString();
  const control: BridgeControlFile = { schema: 'reelhost.bridge-control/1', ...wish, requestedAt };
  takeStateFolder(stateDir);
  writeHostFile(stateDir, 'bridgeControl', control);
  await rereadGate(socket);
  return bridgeHeard(stateDir, wish.paused);
}

/** Waits until each bridge's status file shows the change. */
async function bridgeHeard(stateDir: string, paused: boolean): Promise<Heard> {
  const until = Date.now() + HEARD_WITHIN_MS;
  for (;;) {
    const bridges = await readLiveBridges(stateDir);
    if (bridges.length === 0) return 'not-running';
    // It may have another reason to take no work.
    if (bridges.every(({ pauseCode }) => (pauseCode === 'owner') === paused)) return 'yes';
    if (Date.now() >= until) return 'silent';
    await wait(LOOK_EVERY_MS);
  }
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

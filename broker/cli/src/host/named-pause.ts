/**
 * Implements `reelhost pause` and `resume` for one task, executor or queue. As for the host's pause, the request is a
 * file in the state directory, so it works while the host is down.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { takeStateFolder } from '@reelhost/daemon/fs/private-folder';
import { endNamedPause, type NamedPause, readNamedPauses, writeNamedPause } from '@reelhost/daemon/pauses/named-pauses';
import { pauseEndIn } from '@reelhost/daemon/pauses/pause-end';
import { labelOf, type PauseTarget, pausesExecutor } from '@reelhost/daemon/pauses/pause-target';
import { readGate } from '@reelhost/daemon/pauses/work-gate';
import { redactLine } from '@reelhost/protocol';
import { inspect } from '../client/connect/connection.js';
import { ANSWER_WITHIN_MS, askBroker, refuseOldHost, rereadGate } from '../client/health/broker-status.js';
import { shortId } from '../client/jobs/job-ids.js';
import { argumentsOf, describePause } from '../client/state-dir/named-pauses.js';
import { isUpAlive, readUpStatus } from '../client/state-dir/status-file.js';
import { describeGate } from '../client/state-dir/work-gate.js';
import type { PathOptions, RunningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { count } from '../terminal/amounts.js';
import { ProgressLine } from '../terminal/progress-line.js';
import { plain, print, printJson } from '../terminal/terminal.js';
import type { PauseOptions } from './pause.js';
import { checkNote, findHost } from './pause-control.js';
import { pausesNamed, targetNamed } from './pause-names.js';
import { prepareQueueCheck } from './pause-queue.js';
import { askWhatRuns } from './work-left.js';

const POLL_MS = 250;

/** The flag that selects a queue in place of a name. */
export interface QueueFlag {
  readonly queue?: string;
}

interface Answer extends PauseTarget, Partial<Pick<Effect, 'running' | 'scripts'>> {
  /** True after `pause`, and false after `resume`. */
  readonly paused: boolean;
  /** When the pause ends by itself. */
  readonly until: string | null;
  /** After `resume`, the named pauses that are still in force. */
  readonly pauses?: readonly NamedPause[];
}

interface Effect {
  /** How many of its jobs have begun and not ended. */
  readonly running: number;
  /** The ids of the running jobs that wait for a step or a job which the pause holds back. */
  readonly scripts: readonly string[];
  /** Whether the broker has applied the pause, and a paused executor's processes have exited. */
  readonly isComplete: boolean;
}

/** Pauses a task, an executor or a queue, and prints what still runs. @throws CommandError */
export async function pauseNamed(name: string | undefined, options: PauseOptions & QueueFlag): Promise<number> {
  if (options.now === true)
    throw new CommandError(
      ExitCode.usage,
      '--now applies only to the whole host; to end running jobs: reelhost cancel',
    );
  checkNote(options.note);
  const host = await currentHost(name, options);
  const target = queueOf(options) ?? (await targetNamed(name ?? '', host));
  if (target.kind === 'executor') await refuseNameless(host, target);
  const checkQueue = target.kind === 'queue' ? await prepareQueueCheck(target.name, host, options) : undefined;
  takeStateFolder(host.stateDir);
  writeNamedPause(host.stateDir, target, (earlier) => {
    // With `--wait`, keep the earlier terms, so that waiting does not make a timed pause endless.
    const { note, until, untilUptimeSec } = options.wait === true ? earlier : ({} as typeof earlier);
    return {
      note: options.note === undefined ? note : redactLine(options.note),
      ...(options.for === undefined ? { until, untilUptimeSec } : pauseEndIn(options.for)),
    };
  });
  await rereadGate(host.socket);
  await checkQueue?.();
  // A very short pause may be over already.
  const pause = findPause(host, target) ?? { ...target, note: null, until: new Date().toISOString() };
  if (options.json !== true) print(describePause(pause));
  const { running, scripts } = await (options.wait === true ? awaitEffect : readEffect)(host, target);
  if (options.json === true) return answer({ ...target, paused: true, until: pause.until, running, scripts });
  const toWait = `reelhost pause ${argumentsOf(target)} --wait`;
  print(running === 0 ? 'None of its jobs runs now.' : `${count(running, 'job')} still running. To wait: ${toWait}`);
  for (const id of scripts)
    print(`Script ${shortId({ id })} waits for the end of this pause, and its timeout keeps running.`);
  return ExitCode.done;
}

/** Ends the pause of a task, an executor or a queue, and names the other pauses. @throws CommandError */
export async function resumeNamed(
  name: string | undefined,
  options: PathOptions & QueueFlag & { readonly json?: boolean },
): Promise<number> {
  const host = await currentHost(name, options);
  const before = readNamedPauses(host.stateDir);
  const queue = queueOf(options);
  const ended = queue ? before.filter((each) => labelOf(each) === labelOf(queue)) : pausesNamed(name ?? '', before);
  const { kind, name: exact } = ended[0] ?? queue ?? (await targetNamed(name ?? '', host));
  for (const pause of [{ kind, name: exact }, ...ended]) endNamedPause(host.stateDir, pause);
  await rereadGate(host.socket);
  const pauses = readNamedPauses(host.stateDir);
  if (options.json === true) return answer({ kind, name: exact, paused: false, until: null, pauses });
  const gate = readGate(host.stateDir);
  const others = [...(gate.isOpen ? [] : [`the host is ${describeGate(gate)}`]), ...pauses.map(describePause)];
  const label = plain(ended.map(labelOf).join(' and ') || labelOf({ kind, name: exact }));
  print(ended.length === 0 ? `${label} had no pause of its own` : `resumed ${label}`, ...others);
  return ExitCode.done;
}

function queueOf({ queue }: QueueFlag): PauseTarget | undefined {
  return queue === undefined ? undefined : { kind: 'queue', name: queue };
}

/**
 * Finds the host, which need not have run yet, so that a queue can be paused before its first job.
 * @throws CommandError for a running host that is too old
 */
async function currentHost(name: string | undefined, options: PathOptions & QueueFlag): Promise<RunningHost> {
  if (name !== undefined && options.queue !== undefined)
    throw new CommandError(ExitCode.usage, 'give either a name or --queue');
  const host = await findHost(options, true);
  await refuseOldHost(host.socket);
  return host;
}

/** @throws CommandError usage if the broker does not know the executor by its name, and so would keep giving it jobs */
async function refuseNameless({ socket, stateDir }: RunningHost, target: PauseTarget): Promise<void> {
  const reply = await askBroker(socket, ANSWER_WITHIN_MS, (client) => inspect(client, 'runtimes')).catch(
    () => undefined,
  );
  const parts = readUpStatus(stateDir)?.parts.filter(({ executor }) => pausesExecutor(target, executor)) ?? [];
  if (!reply?.data.some(({ name, pid }) => !name && parts.some((part) => part.pid !== null && part.pid === pid)))
    return;
  const advice = 'let it connect to $TAY_SOCKET_PATH, or pause its queue or the host';
  throw new CommandError(ExitCode.usage, `the broker does not know ${labelOf(target)} by that name; ${advice}`);
}

function findPause({ stateDir }: RunningHost, target: PauseTarget): NamedPause | undefined {
  return readNamedPauses(stateDir).find((pause) => labelOf(pause) === labelOf(target));
}

async function readEffect(host: RunningHost, target: PauseTarget, waits = false): Promise<Effect> {
  const { stats, connected } = await askWhatRuns({ ...host, wait: waits });
  const seen = stats?.pauses?.find(({ kind, name }) => kind === target.kind && name === target.name);
  const up = readUpStatus(host.stateDir);
  // Do not expect a process to exit while it has a job that another pause holds.
  const isLeaving = (up !== null && isUpAlive(up) ? up.parts : []).some(
    ({ executor, pid }) =>
      pid !== null &&
      pausesExecutor(target, executor) &&
      !connected.some(({ name, jobs }) => name === executor && jobs.some(({ awaitsResume }) => awaitsResume)),
  );
  const isComplete = (stats === null || seen !== undefined) && !isLeaving;
  return { running: seen?.running.length ?? 0, scripts: seen?.scripts ?? [], isComplete };
}

/** @throws CommandError unhealthy if the pause ends first, because scripts take success to mean that no job starts */
async function awaitEffect(host: RunningHost, target: PauseTarget): Promise<Effect> {
  const line = new ProgressLine(plain(labelOf(target)), 'Ctrl-C: do not wait', ': ');
  try {
    for (;;) {
      const effect = await readEffect(host, target, true);
      if (findPause(host, target) === undefined)
        throw new CommandError(ExitCode.unhealthy, 'the pause ended during the wait, so its jobs may start');
      if (effect.running === 0 && effect.isComplete) return effect;
      line.show(undefined, effect.running === 0 ? 'stopping' : `${count(effect.running, 'job')} still running`);
      await wait(POLL_MS);
    }
  } finally {
    line.clear();
  }
}

function answer(answered: Answer): number {
  printJson({ schema: 'reelhost.named-pause/1', ...answered });
  return ExitCode.done;
}

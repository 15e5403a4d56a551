/** Implements `reelhost status`, which shows the host's state. It exits with 0 if healthy, 3 if not running, else 4. */
import { setTimeout as wait } from 'node:timers/promises';
import { COMMAND_TASKS } from '@reelhost/daemon/commands/command-order';
import { type PauseTarget, pausesExecutor } from '@reelhost/daemon/pauses/pause-target';
import type { ExecutorStatus } from '../client/health/broker-status.js';
import { BRIDGES, type BridgeName, type BridgeStatus, GATEWAY_PAUSE } from '../client/state-dir/bridge-status.js';
import { describePause } from '../client/state-dir/named-pauses.js';
import { describeGate } from '../client/state-dir/work-gate.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { COMMAND_PARTS, OFFER_PARTS } from '../config/part.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { listOf } from '../core/json-fields.js';
import { ExitCode } from '../exit-codes.js';
import { count, formatDuration } from '../terminal/amounts.js';
import { LiveScreen } from '../terminal/live-screen.js';
import { progressText } from '../terminal/progress-text.js';
import { type Colors, canRedraw, colorsFor, print, printJson } from '../terminal/terminal.js';
import { type HostStatus, LIVE_VIEW, readHostStatus } from './host-status.js';
import { jobLines } from './job-lines.js';
import { modelLines } from './model-relay.js';
import { describeOffer } from './offers.js';
import { type EncodeNames, readEncodeNames, sharingLines } from './sharing.js';
import { sourceCacheLines } from './source-cache.js';
import { watchLines } from './watches.js';

const WATCH_EVERY_MS = 1_000;
/** How long to wait for a query of the cards. After that, the status shows the last answer. */
const GPUS_WITHIN_MS = 4_000;
const NO_ENCODER = 'no encoder works';

/** Prints the status once, or every second until interrupted. */
export async function status(
  options: PathOptions & { json?: boolean; watch?: boolean; color: boolean | undefined },
): Promise<number> {
  const colors = colorsFor(process.stdout, options.color);
  if (options.watch !== true) {
    const found = await readHostStatus(options, { gpusWithinMs: GPUS_WITHIN_MS });
    if (options.json === true) printJson(found);
    else print(...describe(found, await readEncodeNames(runningHost(found).socket, found), colors));
    return exitCodeOf(found);
  }
  const interrupted = new AbortController();
  const quit = (): void => interrupted.abort();
  process.once('SIGINT', quit).once('SIGTERM', quit);
  const input = (keys: string): void => {
    if (/q/i.test(keys)) quit();
  };
  const screen = canRedraw(process.stdout) && options.json !== true ? new LiveScreen({ quit, input }) : null;
  while (!interrupted.signal.aborted) {
    const found = await readHostStatus(options, LIVE_VIEW);
    if (options.json === true) printJson(found, true);
    else if (screen === null) print(summary(found));
    else {
      const names = await readEncodeNames(runningHost(found).socket, found);
      if (!interrupted.signal.aborted) screen.draw(describe(found, names, colors));
    }
    await wait(WATCH_EVERY_MS, undefined, { signal: interrupted.signal }).catch(() => undefined);
  }
  screen?.close();
  return ExitCode.done;
}

export function exitCodeOf({ state }: HostStatus): number {
  switch (state) {
    case 'healthy':
      return ExitCode.done;
    case 'unhealthy':
      return ExitCode.unhealthy;
    case 'not_running':
      return ExitCode.notRunning;
  }
}

/** Summarises the status in one line, for a log. */
function summary({ at, state, bridge, broker }: HostStatus): string {
  const link = bridge.alive ? ` bridge=${bridge.state} slots=${bridge.freeSlots}/${bridge.slots}` : '';
  const jobs = (broker.activity?.running ?? []).map(({ id, ops, currentSteps }) => {
    const progress = (currentSteps?.[0] ?? ops.at(-1))?.progress ?? null;
    return ` ${id.slice(0, 8)}${progress === null ? '' : ` ${progressText(progress).replace(/ +/g, ' ')}`}`;
  });
  const total = broker.answers || state === 'not_running' ? jobs.length : 'unknown';
  return `${at} ${state} executors=${broker.executors.length}${link} jobs=${total}${jobs.join(',')}`;
}

function describe(found: HostStatus, names: EncodeNames, colors: Colors): string[] {
  const { broker, up } = found;
  const word = {
    healthy: colors.green('healthy'),
    unhealthy: colors.yellow('unhealthy'),
    not_running: colors.red('not running'),
  };
  const outage = found.warnings.some(({ code }) => code === 'gateway_unavailable')
    ? ', but jobs wait for a gateway'
    : '';
  const caveat = found.work.isOpen ? outage : ', and takes no new work now';
  const rests = found.state === 'healthy' ? caveat : '';
  const lines = [
    `reelhost is ${word[found.state]}${up?.alive === true && up.stopping === true ? ', and is stopping' : rests}`,
  ];
  if (found.bridge.pausedByGateway) lines.push(`  ${colors.yellow('!')} ${GATEWAY_PAUSE}`);
  for (const { message, fix } of [...found.troubles, ...found.warnings]) {
    lines.push(`  ${colors.yellow('!')} ${message}`);
    if (fix !== null) lines.push(`    ${colors.dim(fix)}`);
  }
  lines.push(...jobLines(found, colors));
  if (found.state !== 'not_running') lines.push(...workLines(found, colors));
  if (found.pauses.length > 0) lines.push('');
  for (const pause of found.pauses) lines.push(`${colors.bold('pause')}     ${describePause(pause)}`);
  lines.push(...sharingLines(found, names, colors), ...BRIDGES.flatMap((name) => bridgeLines(name, found, colors)));
  lines.push(...sourceCacheLines(found.sourceCache, found.bridge.alive, colors));
  lines.push(...modelLines(found.bridge, colors));
  if (broker.stats !== null) {
    const { version, uptime_ms, sessions_open, in_flight } = broker.stats;
    const facts = [
      `version ${version}`,
      `running for ${formatDuration(uptime_ms)}`,
      count(sessions_open, 'session'),
      count(in_flight, 'execution'),
    ];
    lines.push('', `${colors.bold('broker')}    ${facts.join(', ')}`);
  }
  for (const executor of broker.executors) {
    lines.push(`${colors.bold('executor')}  ${nameOf(executor)}, ${loadOf(executor, found.pauses)}`);
    if (!executor.name?.startsWith('task:'))
      lines.push(`          ${colors.dim(Object.keys(executor.tasks).join(', '))}`);
    // On an on-demand host, omit that no GPU encoder works: most computers have none, and nobody has configured one.
    const isolation = isolationLines(executor).filter(
      (line) => up?.config !== LOCAL_HOST || !line.endsWith(NO_ENCODER),
    );
    for (const line of isolation) lines.push(`          ${line}`);
  }
  lines.push(...watchLines(up?.alive === true ? up.parts : [], found.watches, colors));
  if (up?.alive === true) {
    const restarts = up.parts.filter((part) => part.restarts > 0).map((part) => `${part.name} ${part.restarts}×`);
    lines.push(
      '',
      `${colors.bold('up')}        process ${up.pid}${restarts.length === 0 ? '' : `, restarted: ${restarts.join(', ')}`}`,
    );
  }
  lines.push('', colors.dim(`state ${found.stateDir}, socket ${found.socket}`));
  return lines;
}

/** Returns an executor's display name. For a task's executor this is its component's name, such as `task ocr`. */
function nameOf({ name, software, runtimeId }: ExecutorStatus): string {
  if (name === `task:${COMMAND_TASKS.plain}`) return COMMAND_PARTS.plain;
  if (name === `task:${COMMAND_TASKS.withUses}`) return COMMAND_PARTS.withUses;
  for (const [part, executor] of Object.entries(OFFER_PARTS)) if (name === executor) return part;
  return name?.replace(/^task:/, 'task ') ?? software ?? runtimeId;
}

function loadOf({ name, standby, inFlight, maxConcurrency }: ExecutorStatus, pauses: readonly PauseTarget[]): string {
  const isPaused = pauses.some((pause) => pausesExecutor(pause, name) || `${pause.kind}:${pause.name}` === name);
  if (standby === undefined) return `${inFlight} of ${maxConcurrency} busy${isPaused ? ', paused' : ''}`;
  if (standby === 'starting') return 'starting';
  return isPaused ? 'paused' : 'standby, starts with its next job';
}

function bridgeLines(name: BridgeName, host: HostStatus, colors: Colors): string[] {
  const bridge = host[name];
  if (!bridge.alive) return [];
  const since = bridge.since === null ? '' : ` for ${formatDuration(Date.now() - Date.parse(bridge.since))}`;
  const lines = ['', `${colors.bold(name.padEnd(10))}${bridge.state}${since}${nextAttempt(bridge)}`];
  if (bridge.gateway !== null)
    lines.push(`          ${bridge.gateway}${bridge.runnerId === null ? '' : ` as ${bridge.runnerId}`}`);
  // Show `video.compile` as "no ffmpeg work" on a host without the ffmpeg executor. Such a host announces that job type
  // only because offered tasks use it.
  const hasOnlyTasks = host.broker.executors.some((executor) => executor.name === OFFER_PARTS.transfers);
  const jobTypes = bridge.jobTypes.map((type) => (hasOnlyTasks && type === 'video.compile' ? 'no ffmpeg work' : type));
  if (name === 'bridge') lines.push(`          offers ${jobTypes.join(', ') || 'no job type'}`);
  for (const offer of name === 'bridge' ? host.offers : [])
    if (offer.problem === null) lines.push(`          offers ${describeOffer(offer)}`);
  for (const { task, reason } of bridge.notOffered) {
    if (host.offers.some((offer) => offer.task === task)) continue;
    // Skip a `[[task]]` without `offer`, because its owner never meant to offer it to a gateway.
    if (!host.broker.executors.some((executor) => executor.name === `task:${task}`))
      lines.push(`          does not offer ${task}: ${reason}`);
  }
  const ended = bridge.jobs.filter(({ ending }) => ending).length;
  if (ended > 0 && name === 'bridge')
    lines.push(`          ${count(ended, 'finished job')} to be confirmed by the gateway`);
  if (ended > 0 && name === 'bencher') lines.push(`          delivering ${count(ended, 'result')} to the server`);
  // Omit the reason if the gateway's operator has paused this host, because the top of the status already says so.
  if (bridge.state === 'connected' && bridge.reason !== null && !bridge.pausedByGateway)
    lines.push(`          ${bridge.reason}`);
  if (bridge.lastError !== null && !bridge.healthy) lines.push(`  last error: ${bridge.lastError}`);
  return lines;
}

function nextAttempt({ nextAttemptAt }: BridgeStatus): string {
  const inMs = Date.parse(nextAttemptAt ?? '') - Date.now();
  return inMs > 0 ? `, tries again in ${formatDuration(inMs)}` : '';
}

/** Formats the lines that say whether the host may work now, followed by its `[guest]` rules. */
function workLines({ work, guest }: HostStatus, colors: Colors): string[] {
  if (work.isOpen && guest === null) return [];
  const lines = ['', `${colors.bold('work')}      ${describeGate(work)}`];
  if (guest === null) return lines;
  const { hours, away_min, on_battery, running_work, priority, stay_awake } = guest.rules;
  const awake = guest.awakeRefusal
    ? `cannot keep the host awake (${guest.awakeRefusal}); logind allows it with a local login, or by a polkit rule`
    : `keeps the computer awake while it works (${guest.keepsAwake ? 'now' : 'not now'})`;
  const rules = [
    ...(hours.length === 0 ? [] : [`hours ${hours.join(', ')}`]),
    ...(away_min === 0 ? [] : [`only after ${away_min} min without input`]),
    ...(on_battery === 'pause' ? ['not on battery'] : []),
    ...(running_work === 'finish' ? ['running work finishes'] : []),
    ...(priority === 'lowest' ? ['lowest priority'] : []),
    ...(stay_awake ? [awake] : []),
  ];
  return [...lines, ...rules.map((rule) => `          ${rule}`)];
}

/** Describes the sandboxes, containers and GPU encoders that an executor declares. */
function isolationLines({ tasks }: ExecutorStatus): string[] {
  const found = Object.values(tasks).flatMap(({ attributes }) => {
    const { sandbox, sandboxNetwork: network, container, containerMode, containerReason } = attributes;
    const { gpu, gpuEncoders, containerCaveat, sentTo } = attributes;
    if (typeof sentTo === 'string') return [`runs on the fleet of ${sentTo}`];
    if (typeof containerReason === 'string') return [`containers: none, ${containerReason}`];
    const caveat = typeof containerCaveat === 'string' ? `; ${containerCaveat}` : '';
    if (typeof containerMode === 'string') return [`containers: ${String(container)}, ${containerMode}${caveat}`];
    if (typeof sandbox !== 'string') return [];
    const graphics =
      gpu === 'local' || gpu === 'all'
        ? [`GPU for ${gpu === 'all' ? 'all jobs' : 'your own jobs'}: ${listOf(gpuEncoders).join(', ') || NO_ENCODER}`]
        : [];
    if (sandbox === 'none') return ['sandbox: none, ffmpeg runs unconfined', ...graphics];
    return [`sandbox: ${typeof network === 'string' ? `${sandbox}, network ${network}` : sandbox}`, ...graphics];
  });
  return [...new Set(found)];
}

/**
 * Formats the rows of `top` about the host itself. Executors, the broker and the bridges appear only if they have a
 * problem.
 */

import { MIB_PER_GIB } from '@reelhost/daemon/gpus/listing';
import { shortId } from '../client/jobs/job-ids.js';
import { GATEWAY_PAUSE } from '../client/state-dir/bridge-status.js';
import { describePause } from '../client/state-dir/named-pauses.js';
import { describeGate } from '../client/state-dir/work-gate.js';
import { gibText, memoryText } from '../status/gpus.js';
import { failedText, pauseLimitLines } from '../status/job-lines.js';
import { formatBytes } from '../terminal/amounts.js';
import { cellsOf, padCells } from '../terminal/cells.js';
import { progressBar } from '../terminal/progress-text.js';
import { cut } from '../terminal/table.js';
import { type Colors, plain, widthOf } from '../terminal/terminal.js';
import type { Snapshot } from './snapshot.js';

const BAR = 10;
/** A problem's message is cut here to leave space for its fix. `status` shows the whole message. */
const MAX_MESSAGE_CELLS = 160;
const MAX_NAME_WIDTH = 24;
const BRAND = /^NVIDIA (?:GeForce )?/;

export function titleLine({ host, running, waiting, unlisted }: Snapshot, columns: number, colors: Colors): string {
  const { state, work, bridge, broker, up } = host;
  let word = state === 'healthy' ? colors.green('healthy') : colors.yellow('unhealthy');
  if (state === 'healthy' && (!work.isOpen || bridge.pausedByGateway)) word = colors.yellow('paused');
  if (up?.alive === true && up.stopping === true) word = colors.yellow('stopping');
  if (state === 'not_running') word = colors.red('not running');
  const failed = broker.activity?.failedToday ?? 0;
  const free = broker.stats?.space?.free_bytes ?? null;
  const suspended = running.filter((job) => job.suspended).length;
  const jobs = [
    `${running.length - suspended} running`,
    ...(suspended === 0 ? [] : [`${suspended} suspended`]),
    `${waiting.length + unlisted} waiting`,
  ];
  const facts = [
    ...(broker.answers ? jobs : []),
    ...(failed === 0 ? [] : [failedText(failed)]),
    ...(free === null ? [] : [`${formatBytes(free)} free`]),
  ];
  const line = (): string => `${colors.bold('reelhost')}  ${word}  ${facts.join(' · ')}`;
  while (facts.length > 0 && widthOf(line()) > columns) facts.pop();
  return line();
}

/** Lists the host's pauses, problems and warnings, each with its fix if it has one. */
export function notices({ host, running }: Snapshot): string[] {
  const { state, work, bridge, troubles, warnings } = host;
  const pause = [...(work.isOpen ? [] : [describeGate(work, 'press u to resume')]), ...host.pauses.map(describePause)];
  if (state === 'not_running') {
    const fix = troubles[0]?.fix ? ` (${troubles[0].fix})` : '';
    return [...pause, `no host is running; its jobs appear here when it starts${fix}`].map(plain);
  }
  const problems = [...troubles, ...warnings].map(
    ({ message, fix }) => `${cut(message, MAX_MESSAGE_CELLS)}${fix ? `; ${fix}` : ''}`,
  );
  const limits = pauseLimitLines(host, (job) => running.find(({ id }) => id === job.id)?.shortId ?? shortId(job));
  return [...pause, ...limits, ...(bridge.pausedByGateway ? [GATEWAY_PAUSE] : []), ...problems].map(plain);
}

/** Formats the use of the counted resources, and of the slots that the host offers to remote servers. */
export function resourceLines({ host }: Snapshot, colors: Colors): string[] {
  const { resources, gpus, bridge, bencher } = host;
  const all = resources.map(({ name, used, capacity, waiting, holders }) => {
    const notes = holders.flatMap(({ executor, resident }) => (resident ? plain(`${executor} ${resident}`) : []));
    if (waiting > 0) notes.push(`${waiting} waiting`);
    return { name: plain(name), used, capacity, note: notes.join(' · ') };
  });
  for (const [name, { alive, slots, jobs, gateway }] of Object.entries({ gateway: bridge, bencher })) {
    if (!alive) continue;
    const used = jobs.filter(({ ending }) => !ending).length;
    all.push({ name: `${name} slots`, used, capacity: slots ?? 0, note: hostOf(gateway) });
  }
  if (bridge.alive && bridge.model !== undefined && bridge.model.isUnused !== true) {
    const { active, concurrency, waiting } = bridge.model;
    all.push({
      name: 'model requests',
      used: active,
      capacity: concurrency,
      note: waiting ? `${waiting} waiting` : '',
    });
  }
  const width = Math.min(
    MAX_NAME_WIDTH,
    Math.max(gpus?.found === true ? 'gpu 0'.length : 0, ...all.map(({ name }) => cellsOf(name))),
  );
  const lines = all.map(({ name, used, capacity, note }) => {
    const bar = colors.cyan(progressBar(Math.min(100, (100 * used) / Math.max(1, capacity)), BAR));
    return `  ${padCells(cut(name, width), width)}  ${bar} ${used} of ${capacity} in use${note && ` · ${note}`}`;
  });
  const cards = (gpus?.found === true ? gpus.cards : []).map((card) => {
    const bar = colors.cyan(progressBar(Math.min(100, (100 * (card.used_mib ?? 0)) / (card.total_mib ?? 1)), BAR));
    const holders = card.holders.map(({ job_id: id, task }) => (id === '' ? task : id.slice(0, 8)));
    const others = card.foreign_mib < MIB_PER_GIB ? [] : [`others ${gibText(card.foreign_mib)} GiB`];
    // A card's name can fill the rest of a narrow screen, so it comes last.
    const notes = plain([memoryText(card), ...others, ...holders, card.name.replace(BRAND, '')].join(' · '));
    return `  ${padCells(`gpu ${card.index}`, width)}  ${bar} ${notes}`;
  });
  return [...lines, ...cards];
}

function hostOf(url: string | null): string {
  return url !== null && URL.canParse(url) ? new URL(url).host : '';
}

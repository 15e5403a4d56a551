/** Formats the host's cards for `status` and `top`, and reports a failing `nvidia-smi`. */
import { gibOf, MIB_PER_GIB } from '@reelhost/daemon/gpus/listing';
import type { GpusView } from '@reelhost/protocol/internal';
import type { BrokerStatus } from '../client/health/broker-status.js';
import type { Trouble } from '../client/health/trouble.js';
import { type Colors, plain } from '../terminal/terminal.js';

export type CardView = GpusView['cards'][number];

const INDENT = ' '.repeat(10);
const SHOWN_PROGRAMS = 3;

export const GPU_FAULT_FIX = 'run nvidia-smi to see the cause; after an upgrade of the driver, reboot';

/** A failing query makes the host unhealthy only while a job waits for its answer. */
export function gpuTroubles({ stats }: BrokerStatus): Trouble[] {
  const fault = stats?.gpu_fault;
  return fault === undefined
    ? []
    : [{ code: 'gpu_unavailable', message: `GPU jobs wait: ${fault}`, fix: GPU_FAULT_FIX }];
}

/** Such as `3.2 of 24 GiB used`. */
export function memoryText({ total_mib: totalMib, used_mib: usedMib }: CardView): string {
  if (totalMib === null) return 'no size reported';
  return `${usedMib === null ? '' : `${gibText(usedMib)} of `}${gibOf(totalMib)} GiB${usedMib === null ? '' : ' used'}`;
}

export function gibText(mib: number): string {
  return (mib / MIB_PER_GIB).toFixed(1);
}

/** The lines of the found cards. `nameOf` names a holder. */
export function gpuLines(
  gpus: GpusView | null,
  nameOf: (holder: CardView['holders'][number]) => string,
  colors: Colors,
): string[] {
  if (gpus === null || !gpus.found) return [];
  const head = (text: string): string => `${colors.bold(text)}${' '.repeat(Math.max(1, INDENT.length - text.length))}`;
  const state = gpus.age_ms === null ? 'nvidia-smi has not answered yet' : gpus.fault;
  return [
    ...(state === undefined ? [] : [`${head('gpu')}${plain(state)}`]),
    ...gpus.cards.flatMap((card) => [
      `${head(`gpu ${card.index}`)}${plain(card.name)}, ${memoryText(card)}`,
      ...card.holders.map((holder) => `${INDENT}held by  ${nameOf(holder)}, ${shareText(holder)}`),
      ...foreignLines(card),
    ]),
  ];
}

export function shareText({ gib }: CardView['holders'][number]): string {
  return gib === null ? 'the whole card' : `${gib} GiB`;
}

function foreignLines({ foreign_mib: mib, foreign_programs: programs }: CardView): string[] {
  if (gibText(mib) === gibText(0)) return [];
  const names = programs.slice(0, SHOWN_PROGRAMS).map(({ name, pid }) => `${name.split('/').at(-1)} (pid ${pid})`);
  return [plain(`${INDENT}others   ${gibText(mib)} GiB${names.length === 0 ? '' : `: ${names.join(', ')}`}`)];
}

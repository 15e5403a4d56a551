/** Parses the two CSV listings of `nvidia-smi`, and selects the cards that the host may use. */
import type { ListedCard, Listing } from './listing.js';

export const CARD_QUERY = '--query-gpu=index,uuid,name,memory.total,memory.used,memory.free,mig.mode.current';
export const PROGRAM_QUERY = '--query-compute-apps=gpu_uuid,pid,used_memory,process_name';

interface Row extends ListedCard {
  readonly uuid: string;
  readonly isMig: boolean;
}

/**
 * Joins the listings of cards and programs. Lines of another shape, such as the driver's warnings, are skipped.
 * @param visible the host's `CUDA_VISIBLE_DEVICES`
 */
export function readListing(cardText: string, programText: string, visible: string | undefined): Listing {
  const programs = fieldsOf(programText).filter(([, pid = '']) => /^\d+$/.test(pid));
  const rows = fieldsOf(cardText)
    .filter((fields) => fields.length >= 7 && /^\d+$/.test(fields[0] ?? ''))
    .map(([index = '', uuid = '', ...rest]): Row => {
      // The fields are not quoted, so a name that holds a comma takes several.
      const [total, used, , mig] = rest.splice(-4);
      return {
        index,
        uuid,
        name: rest.join(', '),
        totalMib: mibOf(total) || null,
        usedMib: mibOf(used),
        isMig: mig === 'Enabled',
        programs: programs
          .filter(([card]) => card === uuid)
          .map(([, pid, mib, ...name]) => ({ pid: Number(pid), name: name.join(', '), mib: mibOf(mib) })),
      };
    });
  const allowed = visible === undefined ? rows : selected(rows, visible);
  const cards = allowed.filter(({ isMig }) => !isMig).map(({ uuid: _, isMig: __, ...card }) => card);
  return { kind: 'answered', cards, whyNone: whyNone(rows, allowed, visible) };
}

function fieldsOf(text: string): string[][] {
  return text.split('\n').map((line) => line.split(',').map((field) => field.trim()));
}

/** Any field can be `[N/A]`. */
function mibOf(field = ''): number | null {
  return /^\d+$/.test(field) ? Number(field) : null;
}

/** Follows CUDA: an entry is an index or the unique start of a UUID, and an invalid entry ends the list. */
function selected(rows: readonly Row[], visible: string): Row[] {
  const chosen = new Set<Row>();
  for (const entry of visible.split(',').map((each) => each.trim())) {
    const [row, other] = rows.filter(
      ({ index, uuid }) => index === entry || (entry.startsWith('GPU-') && uuid.startsWith(entry)),
    );
    if (row === undefined || other !== undefined) break;
    chosen.add(row);
  }
  return rows.filter((row) => chosen.has(row));
}

function whyNone(rows: readonly Row[], allowed: readonly Row[], visible: string | undefined): string {
  if (rows.length === 0) return 'nvidia-smi lists none';
  if (allowed.length === 0) return `the host's CUDA_VISIBLE_DEVICES=${JSON.stringify(visible)} hides them all`;
  return 'nvidia-smi lists only cards in MIG mode, whose instances you can declare in [resources]';
}

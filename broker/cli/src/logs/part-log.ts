/** Finds the lines of one component in the host's log: its own, and those of `up` about it. */
import { readHostLog } from '../client/state-dir/host-log.js';
import { readLine } from '../client/state-dir/log-line.js';
import { readUpStatus } from '../client/state-dir/status-file.js';
import { SHARED_PART } from '../config/part.js';
import { findParts, type PartTest, unknownPartError } from '../config/part-names.js';
import { listOf, textOf } from '../core/json-fields.js';
import type { LoggedEvent } from '../core/log-format.js';

/** The fields in which a line of `up` lists several components. */
const PART_LISTS = ['parts', 'applied', 'stopped', 'restarted', 'started'];

/**
 * Returns a filter for the lines of the component `wanted`. The host's current components take precedence over those in
 * the log, so that the name means the same as for `restart`.
 * @throws CommandError usage if the name is unknown or ambiguous
 */
export async function partFilter(stateDir: string, wanted: string): Promise<(event: LoggedEvent) => boolean> {
  const current = readUpStatus(stateDir)?.parts.map(({ name }) => name) ?? [];
  const isWanted = findParts(wanted, current) ?? (await findLoggedParts(stateDir, wanted, current));
  return (event) => partsOf(event).some(isWanted);
}

async function findLoggedParts(stateDir: string, wanted: string, current: readonly string[]): Promise<PartTest> {
  const names = new Set(current);
  for await (const line of readHostLog(stateDir)) {
    const part = line ? textOf(readLine(line)['part']) : null;
    if (part !== null) names.add(part);
  }
  const isWanted = findParts(wanted, [...names]);
  if (isWanted !== undefined) return isWanted;
  throw unknownPartError(wanted, [...names], 'the log', 'for the lines of a job: reelhost logs --job ID');
}

/**
 * Returns the components that a line is about. The fields in `PART_LISTS` are read only from a line without `part`,
 * which comes from `up`, because a component may log fields of the same names with another meaning.
 */
function partsOf(event: LoggedEvent): string[] {
  const part = textOf(event['part']);
  if (part === SHARED_PART) return [part, ...listOf(event['parts']).map(String)];
  return part === null ? PART_LISTS.flatMap((field) => listOf(event[field]).map(String)) : [part];
}

/**
 * Defines the stored form of a log of ops: a first object, the head, and a series of numbered records that follow it. A
 * record holds either the whole log, or only what was added, so the bytes grow linearly with the ops.
 *
 * reelhost 0.6.0 stores the log itself as the head, without a series.
 */
import type { RunLog } from '../core/restart-state.js';
import { hashOf } from './hash.js';

export interface Head {
  readonly version: 2;
  /** Names the folder of the records. It is random, so records that an earlier log has left are never read. */
  readonly series: string;
  readonly writtenAtMs: number;
  readonly log: RunLog;
}

type Addition = Pick<RunLog, 'opIds' | 'firstCalls'>;

/**
 * One update of a log. `after` is the hash of the text of the previous record, or of the head. It lets a reader detect
 * that a killed run's upload has arrived late and overwritten a record of the next run.
 */
export type LogRecord = { readonly after: string } & ({ readonly log: RunLog } | { readonly add: Addition });

/** The stored objects do not make a whole log. */
export class DamagedLog extends Error {}

/** @throws DamagedLog */
export function parseHead(text: string): Head | { readonly log: RunLog } {
  const head = parse(text) as Head;
  if (isLog(head)) return { log: head };
  if (head.version !== 2 || !/^[\w-]+$/.test(head.series ?? '') || !isLog(head.log)) throw new DamagedLog();
  return head;
}

/** The record that follows the text `previous`, and turns the log `before` into `log`. */
export function recordOf(previous: string, before: RunLog, log: RunLog): string {
  const add = additionTo(before, log);
  const record: LogRecord = { after: hashOf(previous), ...(add === undefined ? { log } : { add }) };
  return JSON.stringify(record);
}

/** Applies a record to a log, which is the reverse of `recordOf`. @throws DamagedLog */
export function withRecord(previous: string, before: RunLog, text: string): RunLog {
  const { after, log, add } = parse(text) as { after?: string; log?: RunLog; add?: Addition };
  if (after !== hashOf(previous)) throw new DamagedLog();
  if (isLog(log)) return log;
  if (!Array.isArray(add?.opIds) || !Array.isArray(add.firstCalls)) throw new DamagedLog();
  return { ...before, opIds: before.opIds.concat(add.opIds), firstCalls: before.firstCalls.concat(add.firstCalls) };
}

/** Returns what was appended to `opIds` and `firstCalls`, or undefined if anything else has changed. */
function additionTo(before: RunLog, log: RunLog): Addition | undefined {
  const isKept = (name: keyof RunLog): boolean =>
    name === 'opIds' || name === 'firstCalls'
      ? before[name].every((item, at) => item === log[name][at])
      : before[name] === log[name];
  if (!(Object.keys(log) as (keyof RunLog)[]).every(isKept)) return undefined;
  return { opIds: log.opIds.slice(before.opIds.length), firstCalls: log.firstCalls.slice(before.firstCalls.length) };
}

function parse(text: string): object {
  try {
    return Object(JSON.parse(text)) as object;
  } catch (cause) {
    throw new DamagedLog(undefined, { cause });
  }
}

function isLog(value: unknown): value is RunLog {
  const { firstCalls, opIds, inherited } = (value ?? {}) as Partial<RunLog>;
  return [firstCalls, opIds, inherited].every(Array.isArray);
}

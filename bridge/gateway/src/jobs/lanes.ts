/**
 * Finds the lane of a job. A gateway's lane is the queue of jobs that have the same target, organisation, job type,
 * requirements and avoided runners, so that the same runners can take them.
 */
import { hash } from 'node:crypto';
import type { JsonObject } from '@reelhost/reelbolt-protocol';
import { REQUIREMENT_NAMES } from '@reelhost/reelbolt-protocol/requirements';
import type { Lane, Target } from '../core/routing.js';
import type { NewJob } from '../store/rows.js';

/** Returns the lane that a stored job would have if it were moved to `target`. */
export function laneAt(target: Target, { orgId, jobType, requires, avoidRunners }: NewJob): Lane {
  return laneOf(target, orgId, jobType, JSON.parse(requires), JSON.parse(avoidRunners ?? '[]'));
}

/** Returns a copy of the lane that also lists this runner as too slow to receive the jobs' specs. */
export function laneWithSlow(runnerId: string, { id: _, ...lane }: Lane): Lane {
  const { runtimeImageDigest, fontsetVersion } = lane;
  const needs = lane.needs ?? { requires: { runtimeImageDigest, fontsetVersion }, avoidRunners: [] };
  return withId({ ...lane, needs: { ...needs, slowRunners: sorted([...(needs.slowRunners ?? []), runnerId]) } });
}

export function laneOf(target: Target, orgId: string, jobType: string, requires: JsonObject, avoided: string[]): Lane {
  const pinned = (name: string): string | null => (typeof requires[name] === 'string' ? requires[name] : null);
  const lane = {
    target,
    orgId,
    jobType,
    runtimeImageDigest: pinned('runtimeImageDigest'),
    fontsetVersion: pinned('fontsetVersion'),
  };
  const checked = REQUIREMENT_NAMES.filter((name) => requires[name] != null);
  const entries = checked.map((name) => [
    name,
    Array.isArray(requires[name]) ? sorted(requires[name]) : requires[name],
  ]);
  // Omit `needs` if the image digest and the font set describe the lane fully. The lane's id is computed from its
  // fields, and must still match the id that is already stored for such a lane.
  const isPlain = avoided.length === 0 && checked.every((name) => name in lane);
  const full = isPlain
    ? lane
    : { ...lane, needs: { requires: Object.fromEntries(entries), avoidRunners: sorted(avoided) } };
  return withId(full);
}

function withId(lane: Omit<Lane, 'id'>): Lane {
  return { id: hash('sha256', JSON.stringify(lane), 'base64url').slice(0, 22), ...lane };
}

function sorted(list: readonly string[]): string[] {
  return [...new Set(list)].sort();
}

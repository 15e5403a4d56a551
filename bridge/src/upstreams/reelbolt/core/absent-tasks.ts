/**
 * Tracks tasks that have lost their executor since the bridge offered them to reelhost's gateway in `hello`. While the
 * executor restarts, the bridge reports such a task as blocked, so its jobs wait as they would for a busy host. See
 * Failures in docs/reference/fleet-tasks.md.
 */
import { OFFERS_TASK, TASK_OP_PREFIX } from '@reelhost/protocol/internal';
import type { RegisteredRuntime } from '../../../core/work.js';
import type { BridgeState } from './state.js';
import { openLink, type StepContext } from './step-context.js';

/** A task is withdrawn if its executor is disconnected for longer than this. */
const RESTART_WITHIN_MS = 60_000;

/** Updates `unservedSince`, which records when each task that the owner offers was first seen without an executor. */
export function trackUnservedTasks({ state, now }: StepContext, runtimes: readonly RegisteredRuntime[]): void {
  const offers = runtimes.flatMap(({ tasks }) => tasks[OFFERS_TASK]?.attributes?.['offers'] ?? []);
  const unserved = (offers as ({ task?: unknown; problem?: unknown } | null)[]).flatMap((offer) =>
    offer?.problem === 'unserved' && typeof offer.task === 'string' ? TASK_OP_PREFIX + offer.task : [],
  );
  state.unservedSince = new Map(unserved.map((op) => [op, state.unservedSince.get(op) ?? now]));
}

export function absentTaskOps(state: BridgeState): string[] {
  const { declared, capabilities } = state;
  if (openLink(state)?.gatewayKind !== 'own') return [];
  return (declared.ops ?? []).filter((op) => op.startsWith(TASK_OP_PREFIX) && !capabilities.ops?.includes(op));
}

export function isRestarting({ state, now }: StepContext, op: string): boolean {
  return now < (state.unservedSince.get(op) ?? Number.NEGATIVE_INFINITY) + RESTART_WITHIN_MS;
}

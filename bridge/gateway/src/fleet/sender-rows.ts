/** Builds the dashboard's rows of senders. A revoked sender keeps its row for a day, as a revoked runner does. */
import type { Context } from '../context.js';
import type { SenderRow } from '../core/dashboard.js';
import { DAY_MS } from '../core/limits.js';
import type { SenderActivity } from '../store/senders.js';
import { time } from './views.js';

/** @throws {DatabaseAway} */
export async function senderRows({ store, clock }: Context): Promise<SenderRow[]> {
  const now = clock.now();
  return (await store.senders.activity(now - DAY_MS)).map((sender) => {
    const { id, name, orgId, seenAt, revokedAt, waiting, held } = sender;
    return {
      id,
      name,
      orgId,
      state: stateOf(sender, now),
      seenAt: time(seenAt),
      revokedAt: time(revokedAt),
      waiting,
      held,
    };
  });
}

function stateOf({ revokedAt, joinedAt, expiresAt }: SenderActivity, now: number): SenderRow['state'] {
  if (revokedAt !== null) return 'revoked';
  if (joinedAt !== null) return 'active';
  return expiresAt > now ? 'invited' : 'invitation expired';
}

/**
 * Maintains the list of models that `hello` declares. The model server is queried in the background, so it never delays
 * a connection. Until it answers, `hello` declares the relay with an empty list. Declaring a changed list needs a new
 * connection. While the server is down, the last list is kept.
 */
import { printable } from '@reelhost/reelbolt-protocol';
import { LLM_LIMITS, utf8Bytes } from '@reelhost/reelbolt-protocol/internal';
import { type ModelEvent, type ModelList, UNKNOWN_SERVER } from '../../../../core/model-server.js';
import { log, type StepContextOf } from '../../../../core/step-context.js';
import type { Relay } from './relay-state.js';

const LIST_EVERY_MS = 30_000;
/** The interval between requests for the list of models while the model server is down or has no model. */
const RETRY_MS = 3_000;
/**
 * How long the relay must be idle before the bridge reconnects to declare a changed list of models. That is not urgent,
 * because the gateway also relays requests for models that were not declared.
 */
const QUIET_MS = 60_000;

export function listWhenDue({ now, effects }: StepContextOf<unknown>, relay: Relay): void {
  if (now < relay.listAt) return;
  relay.listAt = Number.POSITIVE_INFINITY;
  effects.push({ kind: 'listModels' });
}

/** Lists the models at once after a failed request, to find out whether the server is down. */
export function listSoon({ now }: StepContextOf<unknown>, relay: Relay): void {
  if (Number.isFinite(relay.listAt) && relay.problem === null) relay.listAt = now;
}

export function listed(context: StepContextOf<unknown>, relay: Relay, { serverKind: shown, models }: ModelList): void {
  // Keep the known kind of server, because the models whose `owned_by` revealed it may have been removed.
  const serverKind = shown === UNKNOWN_SERVER ? (relay.list?.serverKind ?? shown) : shown;
  // Sorted, because some servers list the last used model first.
  const list = { serverKind, models: [...new Set(models.filter(isOfferable))].sort().slice(0, LLM_LIMITS.models) };
  const isNew = JSON.stringify(list) !== JSON.stringify(relay.list);
  if (isNew || relay.problem !== null) log(context, 'info', 'model.listed', { serverKind, models: list.models.length });
  // Clear `isKeyRejected` only if the previous request for the list had failed. Some servers list their models without
  // an API key, so a success does not prove that the key is valid.
  if (relay.problem !== null) relay.isKeyRejected = false;
  relay.problem = null;
  relay.listAt = context.now + (models.length === 0 ? RETRY_MS : LIST_EVERY_MS);
  if (!isNew) return;
  relay.list = list;
  relay.listedAt = context.now;
}

/**
 * Whether `hello` can declare this model name. A blank, overlong or unprintable name is omitted rather than repaired,
 * because the repaired name would match no model.
 */
function isOfferable(name: string): boolean {
  const { modelNameBytes } = LLM_LIMITS;
  return name.trim() !== '' && utf8Bytes(name, modelNameBytes) <= modelNameBytes && printable(name) === name;
}

export function listingFailed(
  context: StepContextOf<unknown>,
  relay: Relay,
  failure: ModelEvent & { kind: 'listingFailed' },
): void {
  const { reason, isKeyRejected } = failure;
  if (relay.problem !== reason) log(context, 'warn', 'model.unreachable', { reason: `the model server: ${reason}` });
  relay.problem = reason;
  relay.isKeyRejected = isKeyRejected;
  relay.listAt = context.now + RETRY_MS;
}

/** Builds `hello.capabilities.localLlm`. */
export function declareModels(relay: Relay) {
  return { enabled: true, models: [], ...relay.list, maxConcurrent: relay.settings.concurrency };
}

/** Returns when to reconnect to declare a changed list of models, or Infinity if the list is unchanged. */
export function modelsChangedAt({ list, declared, listedAt, activeAt }: Relay): number {
  return list === declared ? Number.POSITIVE_INFINITY : Math.max(listedAt, activeAt + QUIET_MS);
}

/** Writes `hello`: who this runner is and what it can do. */
import { type Auth, PROTOCOL_VERSION, withAllNames, writeOutbound } from '@reelhost/reelbolt-protocol';
import { REDIAL } from './close-codes.js';
import { listedJobs } from './leases.js';
import { declareModels } from './relay/model-offer.js';
import type { BridgeState, Declared } from './state.js';
import { nextId, type StepContext } from './step-context.js';

/** Returns the capabilities and models that a `hello` would declare now. */
export function declaredOf({ capabilities, relay }: BridgeState): Declared {
  return { capabilities, models: relay?.list ?? null };
}

/** Sends `hello`, and returns null or why that failed. `auth` is null if the runner's credentials cannot be read. */
export function sayHello(context: StepContext, auth: Auth | null, generation: number): string | null {
  if (auth === null) return 'the identity file cannot be read any more';
  const { settings, supersededAt, relay } = context.state;
  const { agentVersion, os, arch, slots, labels } = settings;
  const capabilities = {
    protocolVersion: PROTOCOL_VERSION,
    agentVersion,
    os,
    arch,
    slots,
    ...context.state.capabilities,
    jobTypes: withAllNames(context.state.capabilities.jobTypes),
    ...(labels.length > 0 && { labels }),
    ...(relay !== null && { localLlm: declareModels(relay) }),
  };
  const superseded = supersededAt.filter((at) => at > context.now - REDIAL.conflictWindowMs).length;
  const payload = {
    protocolVersion: PROTOCOL_VERSION,
    auth,
    capabilities,
    running: listedJobs(context, ['held', 'stopping', 'owed', 'sent']),
    ...(superseded > 0 && { superseded }),
  };
  const written = writeOutbound({ type: 'hello', id: nextId(context), payload }, 'runnerToGateway');
  if (!written.ok) return written.detail;
  context.effects.push({ kind: 'send', generation, text: written.text });
  return null;
}

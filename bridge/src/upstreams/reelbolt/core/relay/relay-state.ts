/** Declares the state of the model relay, which lives only in memory and is never journaled. */
import type { ModelRelayView } from '@reelhost/daemon/host/host-files';
import type { LlmRoute } from '@reelhost/reelbolt-protocol/internal';
import type { ModelList } from '../../../../core/model-server.js';
import type { HoldRequest } from '../../../../core/work.js';
import type { Completion } from './completion.js';

export type RelaySettings = Pick<HoldRequest, 'uses' | 'units'> & {
  /** The model server's URL, which the state machine uses only to report its status. */
  readonly url: string;
  readonly concurrency: number;
  /** The owner has named an unload command. */
  readonly canUnload?: boolean;
};

/** A relayed request, from `llm.request` to its last message. */
export type Call = {
  readonly number: number;
  readonly requestId: string;
  /** The connection on which the request arrived. The call ends when that connection does. */
  readonly generation: number;
  readonly route: LlmRoute;
  readonly isStream: boolean;
  readonly since: number;
  readonly deadline: number;
  /** `waiting` for capacity and the hold → `running` at the server → `flushing` the rest of the response. */
  phase: 'waiting' | 'running' | 'flushing';
  /** The prompt, until the server has it. Null for GET. */
  body: string | null;
  /** The server's HTTP status, once `llm.response.start` has been sent. */
  status: number | null;
  /** The server has produced output, so it has finished reading the prompt. */
  hasOutput: boolean;
  /** Null unless the response has a successful status. */
  completion: Completion | null;
  /** Response text that waits for capacity in the send window. */
  unsent: string;
  isPaused: boolean;
  seq: number;
  /** UTF-8 bytes of the text that the server has sent. */
  bytes: number;
  /** Why the response broke off. It is reported after the text that came before. */
  failure: string | null;
};

/** The state of the relay's hold at the broker. See hold.ts. */
class Hold {
  /** The broker may have a hold on record for this bridge. */
  mayExist = false;
  keepUntil = 0;
  /** The broker's last reply said that a job uses the relay's resources or waits for them. */
  isWanted = false;
  /** Why the broker did not grant the last hold request, or null if it did. */
  blocker: string | null = null;
  /** The number of hold requests so far. It also identifies the latest request, so that older replies are ignored. */
  tickets = 0;
  /** The hold request in flight, with the numbers of the calls that were waiting when it was sent. */
  question: { readonly waiters: readonly number[] } | null = null;
  /** The earliest time for the next poll of the broker. */
  askAt = 0;
  /** A hold request must be sent even if no call waits. */
  mustAsk = false;
}

export class Relay {
  /** The calls by request id, in the round-robin order in which they send. */
  readonly calls = new Map<string, Call>();
  lastNumber = 0;
  /** The last time at which a call was in progress. */
  activeAt = Number.NEGATIVE_INFINITY;
  /** Ended requests that the model server still works on. Maps each `Call.number` to the latest time for its abort. */
  readonly abandoned = new Map<number, number>();
  readonly hold = new Hold();
  /** Whether the model may be in the server's memory. Always `unloaded` if the owner has set no unload command. */
  model: 'unloaded' | 'loaded' | 'unloading' = 'unloaded';
  /** Why the last unload command failed. */
  unloadProblem: string | null = null;
  /** The model server's latest list of models. It is kept while the server is down. */
  list: ModelList | null = null;
  listedAt = 0;
  /** The list of models that the last `hello` declared. */
  declared: ModelList | null = null;
  /** When the list of models is next requested. Infinity while a request is in flight. */
  listAt = 0;
  /** Why the last request for the list of models failed. */
  problem: string | null = null;
  /** The server has reported a wrong or missing API key, and has not accepted one since. */
  isKeyRejected = false;
  readonly counts = { served: 0, failed: 0, refused: 0 };

  constructor(readonly settings: RelaySettings) {}
}

export function callOf(relay: Relay, number: number): Call | undefined {
  for (const call of relay.calls.values()) if (call.number === number) return call;
  return undefined;
}

/** The calls in a phase. Waiting ones are in the order of their arrival. */
export function callsIn({ calls }: Relay, phase: Call['phase']): Call[] {
  return [...calls.values()].filter((call) => call.phase === phase);
}

/** The running calls that use the model. Listing the models takes no resource. */
export function modelCalls(relay: Relay): Call[] {
  return callsIn(relay, 'running').filter(({ route }) => route.method === 'POST');
}

/** Counts the requests that use the model now, including ended ones that the model server still works on. */
export function serverLoad(relay: Relay): number {
  return relay.abandoned.size + modelCalls(relay).length;
}

export function hasUses({ settings }: Relay): boolean {
  return Object.keys(settings.uses).length > 0;
}

export function relayView(relay: Relay, isUnused: boolean): ModelRelayView {
  const { settings, list, problem, unloadProblem, isKeyRejected, calls, abandoned, counts } = relay;
  const waiting = callsIn(relay, 'waiting').length;
  const { url, concurrency } = settings;
  const { serverKind = null, models = [] } = list ?? {};
  return {
    url,
    serverKind,
    models,
    problem,
    concurrency,
    active: calls.size - waiting + abandoned.size,
    waiting,
    ...(unloadProblem !== null && { unloadProblem }),
    ...(isKeyRejected && { isKeyRejected }),
    ...counts,
    ...(isUnused && { isUnused }),
  };
}

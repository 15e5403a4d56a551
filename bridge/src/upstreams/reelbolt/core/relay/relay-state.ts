/** What the machine knows of the model relay. It is in memory only: no row of the journal comes from here. */
import type { ModelRelayView } from '@reelhost/daemon/host-files';
import type { LlmRoute } from '@reelhost/reelbolt-protocol/internal';
import type { ModelList } from '../../../../core/model-server.js';
import type { HoldRequest } from '../../../../core/work.js';
import type { Completion } from './completion.js';

export type RelaySettings = Pick<HoldRequest, 'uses' | 'units'> & {
  /** For `status` only. */
  readonly url: string;
  readonly concurrency: number;
  /** The owner has named an unload command. */
  readonly canUnload?: boolean;
};

/** A relayed request, from `llm.request` to its last message. */
export type Call = {
  readonly number: number;
  readonly requestId: string;
  /** The connection that it came on, and ends with. */
  readonly generation: number;
  readonly route: LlmRoute;
  readonly isStream: boolean;
  readonly since: number;
  readonly deadline: number;
  /** `waiting` for a free place and the hold → `running` at the server → `flushing` what is left of the response. */
  phase: 'waiting' | 'running' | 'flushing';
  /** The prompt, until the server has it. Null for GET. */
  body: string | null;
  /** The server's, once `llm.response.start` has left. */
  status: number | null;
  /** The server has read the prompt. */
  hasOutput: boolean;
  /** Null unless the response has a successful status. */
  completion: Completion | null;
  /** Text of the server that waits for room in the window. */
  unsent: string;
  isPaused: boolean;
  seq: number;
  /** UTF-8 bytes of the text that the server has sent. */
  bytes: number;
  /** Why the response broke off. It is reported after the text that came before. */
  failure: string | null;
};

/** See hold.ts. */
class Hold {
  /** The broker may count a hold of ours. */
  mayExist = false;
  keepUntil = 0;
  /** The last answer was that a job has the resources or waits for them. */
  isWanted = false;
  /** The broker's reason for its last no. */
  blocker: string | null = null;
  /** The number of questions so far, which is the ticket of the last. */
  tickets = 0;
  /** The one unanswered question, with the numbers of the calls that were waiting. */
  question: { readonly waiters: readonly number[] } | null = null;
  askAt = 0;
  /** A question is due even if no call waits. */
  mustAsk = false;
}

export class Relay {
  /** By request id, in the order of their next turn to send. */
  readonly calls = new Map<string, Call>();
  lastNumber = 0;
  /** When there last was a call. */
  activeAt = Number.NEGATIVE_INFINITY;
  /** The numbers of ended calls that the server still works on, each with the time at which it is closed anyway. */
  readonly abandoned = new Map<number, number>();
  readonly hold = new Hold();
  /** Always `unloaded` without an unload command. */
  model: 'unloaded' | 'loaded' | 'unloading' = 'unloaded';
  /** Why that command failed the last time. */
  unloadProblem: string | null = null;
  /** The server's last list. It stays while the server is down. */
  list: ModelList | null = null;
  listedAt = 0;
  /** That of the last `hello`. */
  declared: ModelList | null = null;
  /** When to ask for the list. Infinity while the question is open. */
  listAt = 0;
  /** Why the last listing failed. */
  problem: string | null = null;
  /** The server has rejected the API key, or its absence, and has not accepted one since. */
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

/** The requests that the server works on. */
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

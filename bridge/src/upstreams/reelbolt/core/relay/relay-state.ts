/** What the machine knows of the model relay. It is in memory only: no row of the journal comes from here. */
import type { ModelRelayView } from '@reelhost/daemon/host-files';
import type { LlmRoute } from '@reelhost/reelbolt-protocol/internal';
import type { ModelList } from '../../../../core/model-server.js';
import type { HoldRequest } from '../../../../core/work.js';

export type RelaySettings = Pick<HoldRequest, 'uses' | 'units'> & {
  /** For `status` only. */
  readonly url: string;
  readonly concurrency: number;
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
  /** `asking` the broker for the hold → `running` at the server → `flushing` what is left of the response. */
  phase: 'asking' | 'running' | 'flushing';
  /** The prompt, until the server has it. Null for GET. */
  body: string | null;
  /** The server's, once `llm.response.start` has left. */
  status: number | null;
  /** Text of the server that waits for room in the window. */
  unsent: string;
  isPaused: boolean;
  seq: number;
  /** UTF-8 bytes of the text that the server has sent. */
  bytes: number;
  /** Why the response broke off. It is reported after the text that came before. */
  failure: string | null;
};

export class Relay {
  /** By request id, in the order of their next turn to send. */
  readonly calls = new Map<string, Call>();
  lastNumber = 0;
  /** The broker may count a hold of ours. It is released when no call needs it, but not before `holdUntil`. */
  mayHold = false;
  holdUntil = 0;
  /** The server's last list. It stays while the server is down. */
  list: ModelList | null = null;
  listedAt = 0;
  /** That of the last `hello`. */
  declared: ModelList | null = null;
  /** When to ask for the list. Infinity while the question is open. */
  listAt = 0;
  /** Why the last listing failed. */
  problem: string | null = null;
  readonly counts = { served: 0, failed: 0, refused: 0 };

  constructor(readonly settings: RelaySettings) {}
}

export function callOf(relay: Relay, number: number): Call | undefined {
  for (const call of relay.calls.values()) if (call.number === number) return call;
  return undefined;
}

/** Whether the server works for this call, or is about to. Listing the models takes no resource. */
export function needsHold({ route, phase }: Call): boolean {
  return route.method === 'POST' && phase !== 'flushing';
}

export function relayView({ settings, list, problem, calls, counts }: Relay, isUnused: boolean): ModelRelayView {
  const { url, concurrency } = settings;
  const { serverKind = null, models = [] } = list ?? {};
  return {
    url,
    serverKind,
    models,
    problem,
    concurrency,
    active: calls.size,
    ...counts,
    ...(isUnused && { isUnused }),
  };
}

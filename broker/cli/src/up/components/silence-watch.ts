/**
 * Notices parts that run but do not answer: a stuck broker, and executors whose last message to the broker is too old.
 * A part counts as silent only after two looks in a row, because everything is silent while the computer sleeps.
 */
import { type BrokerStatus, readConnected } from '../../client/health/broker-status.js';
import type { Supervisor } from './supervisor.js';

/** Starts to look. Returns a function that ends the watch. */
export function watchSilence(socket: string, limitMs: number, supervisor: Supervisor): () => void {
  let isLooking = false;
  let brokerHeardAt = Date.now();
  let before = new Map<string, number>();
  const look = async (): Promise<void> => {
    if (isLooking) return;
    isLooking = true;
    // With a busy CPU or a slow disk, an answer may take long.
    const broker = await readConnected(socket, limitMs);
    isLooking = false;
    if (broker.code !== 'broker_stuck') brokerHeardAt = Date.now();
    const silent = silentParts(supervisor, broker, Date.now() - brokerHeardAt, limitMs);
    for (const [name, silentMs] of silent) if (before.has(name)) supervisor.restartSilent(name, silentMs);
    before = silent;
  };
  const timer = setInterval(() => void look(), limitMs / 5);
  return () => clearInterval(timer);
}

function silentParts(
  { parts }: Supervisor,
  { connected }: Pick<BrokerStatus, 'connected'>,
  brokerSilentMs: number,
  limitMs: number,
): Map<string, number> {
  const silent = new Map<string, number>();
  for (const { name, kind, executor, state } of parts) {
    if (state.phase !== 'running') continue;
    const own = connected.find(({ name }) => name === executor) ?? connected.find(({ pid }) => pid === state.pid);
    const runsForMs = Date.now() - state.since;
    const silentMs = Math.min(runsForMs, (kind === 'broker' ? brokerSilentMs : own?.silentMs) ?? 0);
    if (silentMs > limitMs) silent.set(name, silentMs);
  }
  return silent;
}

/**
 * Detects components that run but do not answer: a stuck broker, and executors whose last message to the broker is too
 * old. A component is restarted only if two polls in a row find it silent, because every component looks silent in the
 * first poll after the computer has slept.
 */
import { type BrokerStatus, readConnected } from '../../client/health/broker-status.js';
import type { Supervisor } from './supervisor.js';

/** Starts polling, and restarts silent components. Returns a function that stops the polling. */
export function watchSilence(socket: string, limitMs: number, supervisor: Supervisor): () => void {
  let isPolling = false;
  let brokerAnsweredAt = Date.now();
  let before = new Map<string, number>();
  const poll = async (): Promise<void> => {
    if (isPolling) return;
    isPolling = true;
    // Give the broker the whole silence limit to answer, because a busy CPU or a slow disk may delay it.
    const broker = await readConnected(socket, limitMs);
    isPolling = false;
    if (broker.code !== 'broker_stuck') brokerAnsweredAt = Date.now();
    const silent = silentParts(supervisor, broker, Date.now() - brokerAnsweredAt, limitMs);
    for (const [name, silentMs] of silent) if (before.has(name)) supervisor.restartSilent(name, silentMs);
    before = silent;
  };
  const timer = setInterval(() => void poll(), limitMs / 5);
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

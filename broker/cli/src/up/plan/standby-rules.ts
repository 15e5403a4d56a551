/** Decides which executors go on standby. docs/adr/0025-idle-executors-go-on-standby.md */
import type { ExecutorPolicy } from '@reelhost/protocol';
import type { UpConfig } from '../../config/config.js';
import { IDLE_STOP_SEC } from '../../config/local-host-config.js';
import type { PartPlan } from '../../config/part.js';

/**
 * Returns the executor's standby rules for the broker's policy. If they have no `idle_stop_ms`, the executor never goes
 * on standby.
 */
export function standbyRules(
  { idle_stop_sec: ownSec, broker, bridge, bencher }: UpConfig,
  { isOurs, staysReady, resident }: Pick<PartPlan, 'isOurs' | 'resident' | 'staysReady'>,
): Pick<ExecutorPolicy, 'idle_stop_ms' | 'standby_when_watched'> {
  const idleSec = ownSec ?? (bridge?.standby === true ? IDLE_STOP_SEC : 0);
  if (idleSec > 0 && resident !== undefined) return { idle_stop_ms: idleSec * 1_000 };
  if (idleSec === 0 || !isOurs || !broker.enabled || bencher?.enabled === true) return {};
  const idle = { idle_stop_ms: idleSec * 1_000 };
  if (bridge?.enabled !== true) return idle;
  return bridge.standby && staysReady !== true ? { ...idle, standby_when_watched: true } : {};
}

import { type CheckResult, warn } from '@reelhost/daemon/host/host-check';
import type { BridgeStatus } from '../client/state-dir/bridge-status.js';
import type { UpConfig } from '../config/config.js';
import { flagsOfPart } from './network-checks.js';

/** Checks the `[model]` server by requesting its list of models. Returns no results unless `[model]` is enabled. */
export async function checkModel(config: UpConfig | undefined, bridge?: BridgeStatus): Promise<CheckResult[]> {
  if (config?.model?.enabled !== true) return [];
  if (config.bridge?.enabled !== true) {
    return [
      warn('model', '[model] is not shared, because this host has no gateway', 'pair it: reelhost join https://…'),
    ];
  }
  if (bridge?.alive === true && bridge.model?.isUnused === true) {
    return [warn('model', '[model] is not shared, because a reelhost gateway relays no requests', 'remove [model]')];
  }
  // Ignore errors here, because other checks report a missing native module and wrong settings.
  return await import('@reelhost/bridge/main')
    .then((main) => main.checkModel(flagsOfPart(config, 'bridge')))
    .catch(() => []);
}

import { type CheckResult, warn } from '@reelhost/daemon/host-check';
import type { UpConfig } from '../config/config.js';
import { flagsOfPart } from './network-checks.js';

/** Asks the server of `[model]` for its models; empty without that table. */
export async function checkModel(config: UpConfig | undefined): Promise<CheckResult[]> {
  if (config?.model?.enabled !== true) return [];
  if (config.bridge?.enabled !== true) {
    return [
      warn('model', '[model] is not shared, because this host has no gateway', 'pair it: reelhost join https://…'),
    ];
  }
  // Other checks report a missing native module and wrong settings.
  return await import('@reelhost/bridge/main')
    .then((bridge) => bridge.checkModel(flagsOfPart(config, 'bridge')))
    .catch(() => []);
}

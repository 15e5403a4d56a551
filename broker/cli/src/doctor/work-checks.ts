/** Checks for settings that are valid, but will not do what their owner expects. */

import { existsSync } from 'node:fs';
import { type CheckResult, warn } from '@reelhost/daemon/host/host-check';
import { unlessInJob } from '../client/health/setup-warnings.js';
import type { UpConfig } from '../config/config.js';
import { hiddenGpuWarnings } from '../config/gpu-warnings.js';
import { insecureDevWarnings } from '../config/insecure-dev.js';

export function checkWork(config: UpConfig | undefined): CheckResult[] {
  if (config === undefined) return [];
  const tasks = hiddenGpuWarnings(config.task).map(({ message, fix }) => warn('task', message, fix));
  const trust = insecureDevWarnings(config).map(({ message, fix }) => warn('insecure_dev', message, fix));
  return [...checkWatchedFolders(config), ...unlessInJob([...tasks, ...trust])];
}

/** Warns of watched folders that do not exist. A watch waits for its folder to appear, so a typo would go unnoticed. */
function checkWatchedFolders({ watch }: UpConfig): CheckResult[] {
  const folders = watch.map(({ folder }) => folder).filter((folder) => !existsSync(folder));
  return folders.map((folder) => warn('watch', `${folder} does not exist`, 'create it, or mount its disk'));
}

/** Checks for settings that are valid, but will not do what their owner expects. */
import { existsSync } from 'node:fs';
import { type CheckResult, warn } from '@reelhost/daemon/contracts/host-check';
import { LOCAL_RUN_TASK } from '@reelhost/daemon/contracts/local-run-task';
import { unlessInJob } from '../client/health/setup-warnings.js';
import type { UpConfig } from '../config/config.js';
import { insecureDevWarnings } from '../config/insecure-dev.js';
import { LOCAL_HOST } from '../config/local-host-config.js';
import { shellScriptWarnings } from '../config/shell-scripts.js';
import type { HostStatus } from '../status/host-status.js';

export function checkWork(config: UpConfig | undefined, host: HostStatus): CheckResult[] {
  if (config === undefined) return [];
  const scripts = shellScriptWarnings(config.task).map(({ message, fix }) => warn('task', message, fix));
  const trust = insecureDevWarnings(config).map(({ message, fix }) => warn('insecure_dev', message, fix));
  return [...checkWatchedFolders(config), ...unlessInJob([...checkWatchEncoder(config, host), ...scripts, ...trust])];
}

/** Warns of watched folders that do not exist. A watch waits for its folder to appear, so a typo would go unnoticed. */
function checkWatchedFolders({ watch }: UpConfig): CheckResult[] {
  const folders = watch.map(({ folder }) => folder).filter((folder) => !existsSync(folder));
  return folders.map((folder) => warn('watch', `${folder} does not exist`, 'create it, or mount its disk'));
}

function checkWatchEncoder({ watch, executor }: UpConfig, { broker, up }: HostStatus): CheckResult[] {
  // Ignore the ffmpeg executor of an on-demand host, because it ends when `up` starts with this configuration.
  const isTemporary = (name: string | null): boolean => up?.config === LOCAL_HOST && name === 'ffmpeg';
  const isConnected = broker.executors.some(({ name, tasks }) => LOCAL_RUN_TASK in tasks && !isTemporary(name));
  if (isConnected || executor.some(({ name }) => name === 'ffmpeg')) return [];
  const fix = 'add [[executor]] name = "ffmpeg" to the configuration, and run "reelhost reload" if the host is running';
  const waits = (folder: string): string => `no ffmpeg executor is configured, so every file in ${folder} waits`;
  return watch.filter(({ task }) => task === undefined).map(({ folder }) => warn('watch_executor', waits(folder), fix));
}

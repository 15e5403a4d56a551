/**
 * Derives the configuration of an on-demand host from those parts of the owner's configuration that concern local jobs.
 */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { checkConfig, readConfig, type UpConfig } from './config.js';
import { sourceOf } from './config-source.js';
import { hasOnlyDropIns, readDropIns } from './drop-in-files.js';
import { withDropIns } from './drop-ins.js';
import { IDLE_STOP_SEC, LOCAL_HOST, LOCAL_HOST_CONFIG } from './local-host-config.js';
import type { HostPaths } from './paths.js';
import { keyFilesOf } from './task-sandbox.js';

/** Returns the configuration of a host without a configuration file: the drop-ins, and ffmpeg unless they name it. */
export function defaultConfig(paths: HostPaths): UpConfig {
  const dropIns = readDropIns(paths.config);
  const defaults = checkConfig(LOCAL_HOST_CONFIG, paths);
  const config = withDropIns<UpConfig>({ ...defaults, executor: [] }, dropIns);
  const hasFfmpeg = config.executor.some(({ name }) => name === 'ffmpeg');
  return {
    ...config,
    executor: hasFfmpeg ? config.executor : [...defaults.executor, ...config.executor],
    idle_stop_sec: IDLE_STOP_SEC,
    source: sourceOf(paths.config, null, dropIns),
  };
}

/** Like `readConfig`, but the file may be missing if it has drop-ins. @throws CommandError badConfig */
export async function readConfigOrDropIns(paths: HostPaths): Promise<UpConfig> {
  return hasOnlyDropIns(paths.config) ? defaultConfig(paths) : readConfig(paths);
}

/**
 * Reads the configuration of an on-demand host, which always has an ffmpeg executor, takes no remote work and watches
 * no folder.
 * @throws CommandError badConfig
 */
export async function readLocalConfig(paths: HostPaths): Promise<UpConfig> {
  const owners = existsSync(paths.config) ? await readConfig(paths) : defaultConfig(paths);
  const ffmpeg = owners.executor
    .filter(({ name, command }) => name === 'ffmpeg' && command === undefined)
    .map((block) => ({ ...block, gpu: block.gpu ?? 'local' }));
  // Run the owner's executors in the folder of their file by default, because this host's own working directory is
  // `/`.
  const own = owners.executor
    .filter(({ command }) => command !== undefined)
    .map((block) => ({ ...block, working_dir: block.working_dir ?? dirname(block.definedIn ?? paths.config) }));
  return {
    ...owners,
    file: LOCAL_HOST,
    stateDir: paths.stateDir,
    socket: paths.socket,
    idle_stop_sec: owners.idle_stop_sec ?? IDLE_STOP_SEC,
    broker: { ...owners.broker, enabled: true },
    bridge: undefined,
    bencher: undefined,
    watch: [],
    keyFiles: keyFilesOf(owners),
    executor: [...(ffmpeg.length > 0 ? ffmpeg : checkConfig(LOCAL_HOST_CONFIG, paths).executor), ...own],
  };
}

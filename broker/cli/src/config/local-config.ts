/**
 * Derives the configuration of an on-demand host from those parts of the owner's configuration that concern local jobs.
 */
import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { checkConfig, readConfig, type UpConfig } from './config.js';
import { IDLE_STOP_SEC, LOCAL_HOST, LOCAL_HOST_CONFIG } from './local-host-config.js';
import type { HostPaths } from './paths.js';
import { keyFilesOf } from './task-sandbox.js';

/** Returns the configuration of a host whose owner has written none. */
export function defaultConfig(paths: HostPaths): UpConfig {
  const source = { file: paths.config, digest: null };
  return { ...checkConfig(LOCAL_HOST_CONFIG, paths), idle_stop_sec: IDLE_STOP_SEC, source };
}

/**
 * Reads the configuration of an on-demand host, which always has an ffmpeg executor, takes no remote work and watches
 * no folder.
 * @throws CommandError badConfig
 */
export async function readLocalConfig(paths: HostPaths): Promise<UpConfig> {
  const bare = { ...defaultConfig(paths), file: LOCAL_HOST };
  if (!existsSync(paths.config)) return bare;
  const owners = await readConfig(paths);
  const ffmpeg = owners.executor
    .filter(({ name, command }) => name === 'ffmpeg' && command === undefined)
    .map((block) => ({ ...block, gpu: block.gpu ?? 'local' }));
  // Run the owner's executors in the configuration's folder by default, because this host's own working directory is
  // `/`.
  const own = owners.executor
    .filter(({ command }) => command !== undefined)
    .map((block) => ({ ...block, working_dir: block.working_dir ?? dirname(paths.config) }));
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
    executor: [...(ffmpeg.length > 0 ? ffmpeg : bare.executor), ...own],
  };
}

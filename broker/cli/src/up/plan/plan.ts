/**
 * Turns a configuration into the processes that `up` keeps running: program, arguments, environment. Starts nothing.
 * The daemons inherit the environment (proxies, certificates, locale).
 */
import { hostname } from 'node:os';
import { basename, join } from 'node:path';
import { HOST_FILES } from '@reelhost/daemon/host/host-files';
import { LOGIN_SOCKET_VARIABLE } from '@reelhost/daemon/host/login-socket';
import { COMMAND_FILE } from '../../command-file.js';
import { bencherBridgeFlags } from '../../config/bencher-table.js';
import type { UpConfig } from '../../config/config.js';
import { modelFlags } from '../../config/model-table.js';
import { PARENT_PIPE_VARIABLE } from '../../config/parent-pipe.js';
import { defined, flag, type PartPlan, withOwnNames } from '../../config/part.js';
import { taskKeysOf } from '../../core/misspelt-keys.js';
import { planExecutors } from './executor-plan.js';
import { plannedAttributes } from './task-attributes.js';

export type { PartPlan } from '../../config/part.js';

const STOP_WITHIN_MS = 15_000;
/**
 * How long `up` waits beyond the bridge's drain limit before it kills the bridge, so that the bridge can end its drain
 * itself.
 */
const DRAIN_MARGIN_MS = 10_000;

/** Plans all components, in the order in which they are started. */
export function planParts(config: UpConfig, logLevel: string, env: NodeJS.ProcessEnv): PartPlan[] {
  const socketFlags = ['--socket', config.socket];
  const common = ['--log-level', logLevel];
  const everything: Record<string, string> = { ...defined(env), [PARENT_PIPE_VARIABLE]: '1' };
  const { BENCHER_RUNNER_KEY: _, ...inherited } = everything;
  const daemon = { file: process.execPath, env: inherited, workingDir: undefined, vital: true, isOurs: true };
  const parts: PartPlan[] = [];
  if (config.broker.enabled) {
    parts.push({
      ...daemon,
      name: 'broker',
      kind: 'broker',
      env: { ...inherited, ...(config.loginSocket !== undefined && { [LOGIN_SOCKET_VARIABLE]: config.loginSocket }) },
      args: [
        COMMAND_FILE,
        'broker',
        ...socketFlags,
        '--state-dir',
        config.stateDir,
        ...common,
        '--policy',
        join(config.stateDir, HOST_FILES.brokerPolicy),
        ...config.broker.args,
      ],
      stopWithinMs: STOP_WITHIN_MS,
    });
  }
  parts.push(...planExecutors(config, logLevel, env));
  for (const watch of config.watch) {
    const attributes = watch.task === undefined ? undefined : plannedAttributes(watch.task, config);
    parts.push({
      ...daemon,
      name: `watch ${basename(watch.folder)}`,
      kind: 'watch',
      folder: watch.folder,
      settings: {
        ...watch,
        ...(attributes && { required: attributes['required'] }),
        ...(attributes && watch.args !== undefined && { taskKeys: taskKeysOf(attributes) }),
      },
      args: [COMMAND_FILE, 'watch', ...socketFlags, '--state-dir', config.stateDir, '--attached', watch.folder],
      stopWithinMs: STOP_WITHIN_MS,
      vital: false,
      isOurs: false,
    });
  }
  const bridgePart = (name: string, flags: readonly string[], drainLimitSec: number): PartPlan => ({
    ...daemon,
    name,
    kind: 'bridge',
    args: [COMMAND_FILE, 'bridge', ...socketFlags, '--state-dir', config.stateDir, ...common, ...flags],
    stopWithinMs: drainLimitSec * 1_000 + DRAIN_MARGIN_MS,
  });
  const { bridge, bencher } = config;
  if (bridge?.enabled === true) {
    parts.push(bridgePart('bridge', [...modelFlags(config.model), ...bridgeFlags(bridge)], bridge.drain_limit_sec));
  }
  if (bencher?.enabled === true) {
    parts.push({ ...bridgePart('bencher', bencherBridgeFlags(bencher), bencher.drain_limit_sec), env: everything });
  }
  return withOwnNames(parts);
}

function bridgeFlags(bridge: NonNullable<UpConfig['bridge']>): string[] {
  return [
    ...flag('--gateway', bridge.gateway),
    // Unlike the key `insecure_dev`, this flag allows only ws://, and the bridge still limits that to loopback.
    ...(/^ws:/i.test(bridge.gateway ?? '') ? ['--insecure-dev'] : []),
    ...flag('--device-id', bridge.device_id),
    ...flag('--device-key', bridge.device_key),
    // A pool worker defaults to its hostname, so that containers which share one configuration have different names.
    ...flag(
      '--worker-name',
      bridge.worker_name ?? (bridge.pool_credential_file === undefined ? undefined : hostname()),
    ),
    ...flag('--pool-credential-file', bridge.pool_credential_file),
    ...flag('--slots', bridge.slots),
    ...bridge.job_types.flatMap((jobType) => flag('--job-type', jobType)),
    ...bridge.labels.flatMap((label) => flag('--label', label)),
    ...flag('--ca-file', bridge.ca_file),
    ...flag('--drain-limit-sec', bridge.drain_limit_sec),
    ...bridge.args,
  ];
}

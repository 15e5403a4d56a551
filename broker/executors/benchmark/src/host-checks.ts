/** Checks for `reelhost doctor` whether this host can run benchmarks. */
import { Removals } from '@reelhost/containers/removals';
import { type CheckResult, fail, pass, warn } from '@reelhost/daemon/host/host-check';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { findHost } from './find-host.js';
import type { Options } from './options.js';
import { runTrial } from './trial.js';

const CODE = 'benchmarks';

/**
 * Runs the checks that the executor runs before it offers its tasks, and returns them as lines of `reelhost doctor`.
 */
export async function hostChecks(options: Options, variables: NodeJS.ProcessEnv): Promise<CheckResult[]> {
  const { signal } = new AbortController();
  const host = await findHost(options, signal, variables);
  if (typeof host === 'string') return [fail(CODE, `no benchmarks: ${host}`, null)];
  const removals = new Removals(host.engine, createLog('doctor', 'fatal'));
  const trial = await runTrial({ ...host, removals }, options, signal).finally(() => removals.close());
  if (!('extras' in trial)) return [fail(CODE, `no benchmarks: ${trial.message}`, trial.fix)];
  const memory = `${(host.memoryBytes / 1024 ** 3).toFixed(1)} GiB`;
  return [
    pass(CODE, `${host.container} ${host.version} (${host.containerMode}), ${host.cpus.length} CPUs, ${memory}`),
    ...trial.warnings.map(({ message, fix }) => warn(CODE, message, fix)),
  ];
}

/**
 * Checks for `reelhost doctor` whether a container engine passes the executor's probe. The check runs only if the
 * configuration names this executor.
 */

import { type CheckResult, fail, pass, warn } from '@reelhost/daemon/host/host-check';
import { createLog } from '@reelhost/daemon/log/daemon-log';
import { readOptions, SESSION_OPTIONS } from '@reelhost/session-ops/options';
import type { Containment } from './box/box.js';
import { Proof } from './box/proof.js';
import { boxOptions } from './compose.js';
import { USE_THEIR_IMAGE } from './core/image-layout.js';
import { OPTIONS } from './options.js';

/** Checks this computer for the executor, with the variables and arguments that it would get. */
export async function checkHost(
  variables: Readonly<Record<string, string | undefined>>,
  args: readonly string[] = [],
): Promise<CheckResult[]> {
  const options = readOptions({ ...SESSION_OPTIONS, ...OPTIONS }, [...args], variables);
  if (typeof options === 'string') return [];
  let found: Containment | undefined;
  const proof = new Proof(
    {
      ...boxOptions(options),
      log: createLog('doctor', 'fatal'),
      onContainment: (containment) => {
        found = containment;
      },
    },
    async () => undefined,
  );
  await proof.start();
  await proof.close();
  if (found === undefined || found.container === 'none')
    return [
      fail('containers', `no Remotion sessions: ${found?.containerReason ?? 'the engine does not answer'}`, null),
    ];
  const { container, containerMode, runtimeImageDigest, containerCaveat } = found;
  const holds = `${container} (${containerMode}) holds, image ${runtimeImageDigest.slice(0, 19)}`;
  if (containerCaveat === undefined) return [pass('containers', holds)];
  return [warn('containers', `${holds}; ${containerCaveat}`, USE_THEIR_IMAGE)];
}

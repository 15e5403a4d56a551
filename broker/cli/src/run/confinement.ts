/** Reads from the executors' registrations whether the host runs ffmpeg in a sandbox. */
import { LOCAL_RUN_TASK } from '@reelhost/daemon/encodes/local-run';
import type { BrokerClient } from '@reelhost/sdk';
import { inspect } from '../client/connect/connection.js';
import { restartAdvice } from '../client/health/ffmpeg-probing.js';
import { fieldsOf, textOf } from '../core/json-fields.js';

/** The fields about the sandbox in `--json`. */
export interface Confinement {
  /** The sandbox mechanism, or `none`. Null while no executor has reported one. */
  readonly sandbox: string | null;
  /** Why there is no sandbox. */
  readonly unconfined?: string;
}

/** Reports no sandbox if any ffmpeg executor lacks one, because any of them may get the job. Never rejects. */
export async function readConfinement(client: BrokerClient): Promise<Confinement> {
  const answer = client.isConnected ? await inspect(client, 'runtimes').catch(() => undefined) : undefined;
  const executors = (answer?.data ?? []).filter(({ tasks }) => LOCAL_RUN_TASK in tasks);
  // Read all tasks of these executors, because they report their sandbox only in the attributes of session tasks.
  const offers = executors.flatMap(({ name, tasks }) =>
    Object.values(tasks).map(({ attributes }) => {
      const { sandbox, sandboxMissing, sandboxTimedOut } = fieldsOf(attributes);
      return { name, sandbox, sandboxTimedOut, missing: fieldsOf(sandboxMissing) };
    }),
  );
  const open = offers.find(({ sandbox }) => sandbox === 'none');
  if (open === undefined) return { sandbox: offers.map(({ sandbox }) => textOf(sandbox)).find(Boolean) ?? null };
  const reason = textOf(open.missing['reason']) ?? 'it is turned off, or this system has none';
  const advice = open.sandboxTimedOut === true ? `; ${restartAdvice(open.name)}` : '';
  return { sandbox: 'none', unconfined: reason + advice };
}

/** Returns the warning that `run` and `watch` print if there is no sandbox. */
export function unconfinedWarning(cause: string): string {
  return `warning: ffmpeg runs without a sandbox: ${cause}; see "reelhost doctor"`;
}

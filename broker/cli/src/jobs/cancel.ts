/** `reelhost cancel`: the end of what runs. */
import { dirname } from 'node:path';
import { sweepWorkFolders } from '@reelhost/daemon/local-run';
import type { BriefClient } from '@reelhost/sdk/brief-client';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { PathOptions } from '../host/paths.js';
import { readBridgeStatus } from '../status/bridge-status.js';
import { fieldsOf } from '../status/json-fields.js';
import { print, printJson } from '../terminal/terminal.js';
import { withBroker } from './broker-access.js';
import type { JobEntry } from './history.js';
import { one, shortId } from './jobs.js';

/** Longest wait for the end of a cancelled job, in milliseconds. */
const CANCEL_WITHIN_MS = 10_000;

/** Ends what runs of a job, and what waits. Closes an idle session that no bridge holds. */
export async function cancel(id: string, options: PathOptions & { readonly json?: boolean }): Promise<number> {
  return withBroker(options, async (client, { stateDir }) => {
    const job = await one(client, id);
    const live = job.ops.filter(({ state }) => state === 'running' || state === 'waiting');
    const abandoned = live.length === 0 && job.endedAt === null && !(await isHeld(job, stateDir));
    if (live.length === 0 && !abandoned) {
      const how = job.endedAt === null ? 'no op of it runs now' : `it has ended already (${job.state})`;
      throw new CommandError(ExitCode.usage, `${shortId(job)} cannot be cancelled: ${how}`);
    }
    const replies = await Promise.all(live.map((op) => client.cancel(op.id, { waitMs: CANCEL_WITHIN_MS })));
    if (abandoned) replies.push(await closeSession(client, job));
    // A killed executor may have left the unfinished output of a local run.
    const { sessionsDir } = client;
    if (sessionsDir !== undefined) await sweepWorkFolders(dirname(sessionsDir));
    const hasStopped = replies.every(({ stopped }) => stopped);
    if (options.json === true) printJson({ schema: 'reelhost.cancel/1', id: job.id, stopped: hasStopped });
    else if (abandoned) print(`the session of ${shortId(job)} is closed, and its files are removed`);
    else {
      const rest = job.from === 'gateway' ? '; the gateway decides how its job goes on' : '';
      print(`${shortId(job)} is cancelled${hasStopped ? '' : ', and its program still stops'}${rest}`);
    }
    return ExitCode.done;
  });
}

async function isHeld({ id }: JobEntry, stateDir: string): Promise<boolean> {
  const { alive, jobs } = await readBridgeStatus(stateDir);
  return alive && jobs.some(({ jobId }) => jobId === id);
}

async function closeSession(client: BriefClient, { ops }: JobEntry): Promise<{ readonly stopped: boolean }> {
  const { data } = await client.inspect('job', { id: ops[0]?.id });
  return client.closeSession(String(fieldsOf(data)['session_id']));
}

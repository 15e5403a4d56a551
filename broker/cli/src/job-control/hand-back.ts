/**
 * Cancels a gateway's job on this host by asking the bridge. The broker cannot cancel it while none of its ops runs,
 * because the broker knows only the ops.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { type BridgeCancelFile, type BridgeJob, readHostFile, writeHostFile } from '@reelhost/daemon/host/host-files';
import { type BrokerClient, sessionTaskKey } from '@reelhost/sdk';
import type { JobEntry } from '../client/jobs/history.js';
import { findJobs, splitIds } from '../client/jobs/job-ids.js';
import { readBridgeStatus } from '../client/state-dir/bridge-status.js';

const POLL_MS = 100;
/** How long to wait for a job to appear in the bridge's status file, which lists a new job only after a delay. */
const STATUS_LAG_MS = 500;
/** The wait for the bridge is limited, because a stuck bridge never answers. */
const ANSWER_WITHIN_MS = 5_000;
const SHORTEST_ID = 4;

/**
 * The result of asking the bridge to end a job. A `BridgeJob` means that the bridge ends the job, and is its status
 * from before the request.
 *
 * `unheld` means that no bridge holds the job, `ending` that the job was already ending, `ignored` that the bridge did
 * not answer, and `unwritten` that the request could not be written, as on a full disk.
 */
export type HandBack = BridgeJob | 'unheld' | 'ending' | 'ignored' | 'unwritten';

export async function handBack(jobId: string, stateDir: string): Promise<HandBack> {
  const find = async (): Promise<BridgeJob | undefined> =>
    (await readBridgeStatus(stateDir)).jobs.find((job) => job.jobId === jobId);
  const job = (await find()) ?? (await wait(STATUS_LAG_MS).then(find));
  if (job === undefined) return 'unheld';
  if (job.ending || job.op === 'close') return 'ending';
  const { epoch } = job;
  for (const until = Date.now() + ANSWER_WITHIN_MS; Date.now() < until; await wait(POLL_MS)) {
    const { alive, jobs } = await readBridgeStatus(stateDir);
    const held = jobs.filter(({ ending }) => !ending);
    if (!held.some((each) => each.jobId === jobId && each.epoch === epoch)) return job;
    // Write the request at each poll, because another command may have replaced the file meanwhile.
    if (!writeRequest(stateDir, job, held)) return 'unwritten';
    // A bridge that is down reads the request when it restarts. If it does not restart, the job's lease expires, which
    // has the same effect.
    if (!alive) return job;
  }
  return 'ignored';
}

/**
 * Adds a request for this job to the bridge's cancel file, and drops the requests for jobs that are not in `held`.
 * @returns false if the write fails
 */
function writeRequest(stateDir: string, { jobId, epoch }: BridgeJob, held: readonly BridgeJob[]): boolean {
  const requests = readRequests(stateDir).filter((request) => held.some((each) => each.jobId === request.jobId));
  if (requests.some((request) => request.jobId === jobId && request.epoch === epoch)) return true;
  const file: BridgeCancelFile = { schema: 'reelhost.bridge-cancel/1', jobs: [...requests, { jobId, epoch }] };
  try {
    writeHostFile(stateDir, 'bridgeCancel', file);
    return true;
  } catch {
    return false;
  }
}

/** Like {@link findJobs}, but also finds a gateway's job before its first op, when the broker does not know it yet. */
export async function findJobsOrHeld(
  client: BrokerClient,
  words: readonly string[],
  stateDir: string,
): Promise<JobEntry[]> {
  const unopened = (await heldJobs(stateDir)).filter(({ sessionId, ending }) => sessionId === null && !ending);
  const matches = (id: string): BridgeJob[] =>
    unopened.filter(({ jobId }) => id.length >= SHORTEST_ID && jobId.startsWith(id));
  const ids = splitIds(words);
  const isHeld = (id: string): boolean => matches(id).length === 1;
  const held = new Set(ids.filter(isHeld).flatMap(matches));
  const others = ids.filter((id) => !isHeld(id));
  return [...[...held].map(entryOf), ...(await findJobs(client, others))];
}

function entryOf({ jobId: id, jobType: what, name, org }: BridgeJob): JobEntry {
  const times = { createdAt: '', startedAt: null, endedAt: null };
  const task = sessionTaskKey(what);
  return {
    id,
    from: 'gateway',
    name,
    org,
    what,
    task,
    state: 'running',
    ...times,
    reason: null,
    failedOps: 0,
    ops: [],
  };
}

async function heldJobs(stateDir: string): Promise<readonly BridgeJob[]> {
  const { alive, jobs } = await readBridgeStatus(stateDir);
  return alive ? jobs : [];
}

function readRequests(stateDir: string): BridgeCancelFile['jobs'] {
  try {
    const { jobs }: BridgeCancelFile = JSON.parse(readHostFile(stateDir, 'bridgeCancel'));
    return jobs.map(({ jobId, epoch }) => ({ jobId, epoch }));
  } catch {
    return [];
  }
}

/** Waits for the programs of cancelled jobs while they save their work, and tells the user how to cut that short. */
import { setTimeout as wait } from 'node:timers/promises';
import { shellWord } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import type { AskedHost } from '../client/connect/broker-access.js';
import { inspect } from '../client/connect/connection.js';
import { readBrokerStatus } from '../client/health/broker-status.js';
import type { JobEntry } from '../client/jobs/history.js';
import { shortId } from '../client/jobs/job-ids.js';
import { maySave, SAVED_WITHIN_MS } from '../client/progress/job-progress.js';
import { isUpAlive, isUpStopping, readUpStatus } from '../client/state-dir/status-file.js';
import { readSteps } from '../client/steps/steps.js';
import { shortName } from '../config/part-names.js';
import { printNotice } from '../terminal/terminal.js';

const NOTICE_AFTER_MS = 2_000;
const POLL_MS = 100;

/** The waits of one `cancel` command. It outlasts the command's connections, so a new broker starts no wait afresh. */
export class CancelWait {
  /** When the command first cancelled each job, by the job's id. */
  readonly #begun = new Map<string, number>();
  readonly #waiting = new Set<JobEntry>();
  #hasNotified = false;

  /**
   * Returns whether the job's work has stopped in time.
   * @param confirmed resolves with the broker's reply to the cancel
   */
  async hasStopped(
    client: BrokerClient,
    host: AskedHost,
    job: JobEntry,
    confirmed: Promise<boolean>,
  ): Promise<boolean> {
    const begunAt = this.#begun.get(job.id) ?? performance.now();
    this.#begun.set(job.id, begunAt);
    // The notice is only advice, so a failed query must not fail the cancel.
    const notify = (): void => void (maySave(client, job.task) && this.#notify(client, host).catch(() => undefined));
    const timer = setTimeout(notify, NOTICE_AFTER_MS);
    this.#waiting.add(job);
    try {
      if (await confirmed) return true;
      return maySave(client, job.task) && (await seesEnd(client, job.id, begunAt + SAVED_WITHIN_MS));
    } finally {
      clearTimeout(timer);
      this.#waiting.delete(job);
    }
  }

  async #notify(client: BrokerClient, host: AskedHost): Promise<void> {
    if (this.#hasNotified) return;
    this.#hasNotified = true;
    const jobs = [...this.#waiting];
    const steps = await Promise.all(jobs.map((job) => readSteps(client, job)));
    const commands = await harmlessRestarts(host, new Set([...jobs, ...steps.flat()].map(({ id }) => id)));
    const [first, ...more] = this.#waiting;
    if (first === undefined) return;
    const who = more.length === 0 ? `the program of ${shortId(first)}` : `the programs of ${more.length + 1} jobs`;
    const advice = commands.length === 0 ? '' : `; to cut that short: ${commands.join('; ')}`;
    printNotice(`waiting for ${who} to save and exit${advice}`);
  }
}

/** Polls until the job's work has stopped, or until `deadline`. */
async function seesEnd(client: BrokerClient, id: string, deadline: number): Promise<boolean> {
  for (;;) {
    if ((await inspect(client, 'job', { id })).data.stopping !== true) return true;
    if (performance.now() >= deadline) return false;
    await wait(POLL_MS);
  }
}

/** Returns the `restart --now` command of each task whose only work is that of the cancelled jobs in `ids`. */
async function harmlessRestarts({ stateDir, socket, runs }: AskedHost, ids: ReadonlySet<string>): Promise<string[]> {
  const up = readUpStatus(stateDir);
  if (!runs || up === null || !isUpAlive(up) || isUpStopping(up)) return [];
  const { stats, connected } = await readBrokerStatus(socket);
  return up.parts.flatMap(({ name, executor }) => {
    const slots = stats?.held_slots?.filter((slot) => slot.executor === executor) ?? [];
    const inFlight = connected.find((each) => each.name === executor)?.inFlight;
    const isOwn = slots.length > 0 && slots.length === inFlight && slots.every(({ job_id }) => ids.has(job_id));
    if (!isOwn || executor?.startsWith('task:') !== true) return [];
    const isAmbiguous = up.parts.some((other) => other.name !== name && shortName(other.name) === shortName(name));
    return `reelhost restart ${shellWord(isAmbiguous ? name : shortName(name))} --now`;
  });
}

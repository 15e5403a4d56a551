/** Waits for the programs of cancelled jobs while they save their work, and tells the user how to cut that short. */
import { setTimeout as wait } from 'node:timers/promises';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { shellWord } from '@reelhost/protocol/internal';
import type { BrokerClient } from '@reelhost/sdk';
import { shortName } from '../../config/part-names.js';
import { printNotice } from '../../terminal/terminal.js';
import { inspect } from '../connect/connection.js';
import { shortId } from '../jobs/job-ids.js';
import { isUpAlive, isUpStopping, readUpStatus } from '../state-dir/status-file.js';
import { CANCEL_WITHIN_MS, maySave, SAVED_WITHIN_MS } from './job-progress.js';

const NOTICE_AFTER_MS = 2_000;
const POLL_MS = 100;

interface CancelledJob {
  readonly id: string;
  readonly task: string;
}

/** The waits of one command. It outlasts the command's connections, so a new broker starts no wait afresh. */
export class CancelWait {
  /** When the command first cancelled each job, by the job's id. */
  readonly #begun = new Map<string, number>();
  readonly #waiting = new Set<CancelledJob>();
  #hasNotified = false;

  constructor(private readonly print: (notice: string) => void = printNotice) {}

  /**
   * Returns whether the job's work has stopped in time.
   * @param confirmed resolves with the broker's reply to the cancel
   */
  async hasStopped(client: BrokerClient, job: CancelledJob, confirmed: Promise<boolean>): Promise<boolean> {
    const begunAt = this.#begun.get(job.id) ?? performance.now();
    this.#begun.set(job.id, begunAt);
    // The notice is only advice, so a failed query must not fail the cancel.
    const notify = (): void => void (maySave(client, job.task) && this.#notify(client).catch(() => undefined));
    const timer = setTimeout(notify, NOTICE_AFTER_MS);
    this.#waiting.add(job);
    try {
      if (await confirmed) return true;
      const limitMs = maySave(client, job.task) ? SAVED_WITHIN_MS : CANCEL_WITHIN_MS;
      return await seesEnd(client, job.id, begunAt + limitMs);
    } finally {
      clearTimeout(timer);
      this.#waiting.delete(job);
    }
  }

  async #notify(client: BrokerClient): Promise<void> {
    if (this.#hasNotified) return;
    this.#hasNotified = true;
    const commands = await harmlessRestarts(client, new Set([...this.#waiting].map(({ id }) => id)));
    const [first, ...more] = this.#waiting;
    if (first === undefined) return;
    const who = more.length === 0 ? `the program of ${shortId(first)}` : `the programs of ${more.length + 1} jobs`;
    const advice = commands.length === 0 ? '' : `; to cut that short: ${commands.join('; ')}`;
    this.print(`waiting for ${who} to save and exit${advice}`);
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

/** Returns the `restart --now` command of each task whose only work is that of the jobs in `ids` and of their steps. */
async function harmlessRestarts(client: BrokerClient, ids: ReadonlySet<string>): Promise<string[]> {
  const stateDir = stateDirOf(client.terms);
  const up = stateDir === undefined ? null : readUpStatus(stateDir);
  if (up === null || !isUpAlive(up) || isUpStopping(up)) return [];
  const [stats, runtimes] = await Promise.all([inspect(client, 'stats'), inspect(client, 'runtimes')]);
  const held = await Promise.all(
    (stats.data.held_slots ?? []).map(async ({ executor, job_id: id }) => {
      const root = await inspect(client, 'job', { id }).then(
        ({ data }) => data.root,
        () => undefined,
      );
      return { executor, isCancelled: ids.has(id) || ids.has(root ?? id) };
    }),
  );
  return up.parts.flatMap(({ name, executor }) => {
    const slots = held.filter((slot) => slot.executor === executor);
    const inFlight = runtimes.data.find((each) => each.name === executor)?.in_flight;
    const isOwn = slots.length > 0 && slots.length === inFlight && slots.every(({ isCancelled }) => isCancelled);
    if (!isOwn || executor?.startsWith('task:') !== true) return [];
    const isAmbiguous = up.parts.some((other) => other.name !== name && shortName(other.name) === shortName(name));
    return `reelhost restart ${shellWord(isAmbiguous ? name : shortName(name))} --now`;
  });
}

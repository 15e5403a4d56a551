/**
 * Tracks which offered tasks could not start now, so that the gateway sends their jobs to other hosts. A task is
 * blocked while one of its jobs waits. If that job leaves the host while it waits for a slot, a resource or space in
 * the queue, the task stays blocked until whatever blocked the job changes, or a time limit passes.
 */
import { setTimeout as wait } from 'node:timers/promises';
import type { BrokerClient } from '@reelhost/sdk';
import { fieldsOf } from './task-op.js';

const POLL_EVERY_MS = 1_000;
/**
 * How long a task stays blocked after its waiting job has left this host, if whatever blocked the job does not change.
 */
const LONGEST_BLOCK_MS = 600_000;
/** How long a task stays blocked by something whose changes cannot be watched, such as a full queue. */
const UNWATCHED_BLOCK_MS = 30_000;
/**
 * The reasons for waiting that keep a task blocked after its waiting job has left this host. Other reasons, such as a
 * pause or a missing executor, need no block, because the gateway then stops sending jobs anyway.
 */
const PERSISTENT_REASONS = ['slot', 'resource', 'queue'];

/** The field `waiting` of a job, as the broker shows it. */
export type Waiting = Readonly<Record<string, unknown>>;

/** Tracks whether one job blocks its task. */
export interface Block {
  /**
   * Records why the job waits, and returns whether that blocks its task. Waiting for the executor to start does not.
   */
  update(waiting: Waiting): Promise<boolean>;
  /** Call this when the job has ended, or has left the host. */
  end(): void;
}

export class BlockedTasks {
  /** The task that each waiting job blocks. */
  readonly #blocks = new Map<object, string>();
  readonly #lingering = new Set<string>();

  constructor(
    private readonly client: BrokerClient,
    private readonly onChange: () => void,
  ) {}

  get names(): string[] {
    return [...new Set([...this.#blocks.values(), ...this.#lingering])].sort();
  }

  watch(task: string): Block {
    let latest: Waiting | undefined;
    let isOver = false;
    const block: Block = {
      update: async (waiting) => {
        const isBlocked = waiting['reason'] !== undefined && (await this.#blockerOf(task, waiting)) !== undefined;
        if (isOver) return false;
        latest = isBlocked ? waiting : undefined;
        if (isBlocked) this.#blocks.set(block, task);
        else this.#blocks.delete(block);
        this.onChange();
        return isBlocked;
      },
      end: () => {
        isOver = true;
        const isPersistent = PERSISTENT_REASONS.includes(String(latest?.['reason']));
        if (latest !== undefined && isPersistent && !this.#lingering.has(task)) void this.#linger(task, latest);
        if (this.#blocks.delete(block)) this.onChange();
      },
    };
    return block;
  }

  async #linger(task: string, waiting: Waiting): Promise<void> {
    this.#lingering.add(task);
    const blocker = await this.#blockerOf(task, waiting);
    const polls = blocker === undefined ? 0 : (blocker === '' ? UNWATCHED_BLOCK_MS : LONGEST_BLOCK_MS) / POLL_EVERY_MS;
    for (let poll = 0; poll < polls; poll += 1) {
      await wait(POLL_EVERY_MS, undefined, { ref: false });
      if ((await this.#blockerOf(task, waiting)) !== blocker) break;
    }
    this.#lingering.delete(task);
    this.onChange();
  }

  /**
   * Returns a fingerprint of whatever blocks the task, so that a change can be detected. It is empty if the blocker
   * cannot be watched, and undefined if nothing blocks the task.
   */
  async #blockerOf(task: string, { reason, resources: names }: Waiting): Promise<string | undefined> {
    const inspect = async (what: 'runtimes' | 'resources'): Promise<unknown> =>
      this.client.isConnected ? (await this.client.inspect(what).catch(() => undefined))?.data : undefined;
    const listOf = (value: unknown): Waiting[] => (Array.isArray(value) ? value.map(fieldsOf) : []);
    const idsOf = (jobs: unknown): unknown[] => listOf(jobs).map((job) => job['job_id']);
    if (reason === 'slot') {
      const servers = listOf(await inspect('runtimes')).filter(({ tasks }) => Object.hasOwn(fieldsOf(tasks), task));
      const isFull = (one: Waiting): boolean => Number(one['in_flight']) >= Number(one['max_concurrency']);
      const isBlocked = servers.length > 0 && servers.every(isFull);
      return isBlocked ? JSON.stringify(servers.map(({ jobs }) => idsOf(jobs))) : undefined;
    }
    if (reason !== 'resource' || !Array.isArray(names)) return '';
    const held = listOf(fieldsOf(await inspect('resources'))['resources']).filter(
      ({ name, used }) => names.includes(name) && Number(used) > 0,
    );
    const hasResident = held.some(({ holders }) => listOf(holders).some(({ resident }) => resident !== undefined));
    const runtimes = hasResident ? listOf(await inspect('runtimes')) : [];
    // A resident executor keeps its hold between jobs, but blocks nothing while it is idle.
    const workOf = ({ job_id: id, executor, resident }: Waiting): unknown[] => {
      if (resident === undefined) return [id];
      if (resident === 'loading') return [executor];
      const busy = runtimes.filter((one) => one['name'] === executor && Number(one['in_flight']) > 0);
      return busy.map(({ jobs }) => idsOf(jobs));
    };
    const work = held.flatMap(({ holders }) => listOf(holders).flatMap(workOf));
    return work.length === 0 ? undefined : JSON.stringify([held.map(({ capacity }) => capacity), work]);
  }
}

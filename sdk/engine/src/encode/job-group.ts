/**
 * The jobs of one encode. Each has the execution `GROUP:UUID` and the name `TITLE / PART`. The dashboard groups them by
 * that, and a restarted caller finds what its dead predecessor left.
 */
import { randomUUID } from 'node:crypto';
import type { SessionEvent } from '../context.js';
import { GatewayAway, SessionLost, StoreFailed } from '../errors.js';
import { type FileStore, removeAll } from '../file-store.js';
import type { GatewayApi, Json, Patience } from '../gateway-api.js';
import { ABANDONED, cancelJob } from '../job.js';
import { ABANDON_AFTER_SEC } from '../keepalive.js';
import type { MediaSession } from '../media-session.js';
import type { Route } from '../routing.js';
import type { WorkOptions } from '../work-options.js';

/** What an encode needs of its engine. */
export interface Fleet {
  readonly api: GatewayApi;
  readonly files: FileStore;
  warn(text: string): void;
  media<T>(work: (session: MediaSession) => Promise<T>, options: WorkOptions): Promise<T>;
  route(options: WorkOptions, patience: Patience): Promise<Route>;
}

/** The limits apply to each job. */
export interface GroupOptions extends Omit<WorkOptions, 'executionId' | 'stepId' | 'onEvent'> {
  /** A unique id of this encode. A call cancels the jobs, and removes the stored files, of earlier calls with it. */
  readonly group?: string;
  /** Relative paths start here. Default: the working directory. */
  readonly cwd?: string;
  /** The events of every job. `part` is, for example, `chunk 3 of 12`. */
  readonly onEvent?: (event: SessionEvent, part: string) => void;
}

const FIRST_ANSWER_WITHIN_MS = 600_000;
const MAX_TITLE_LENGTH = 200;
const MAX_TRIES = 8;

/** When a host wakes, all deadlines have passed, its jobs are abandoned, and the network is still down. */
function maySleepExplain(error: unknown): error is Error {
  if (error instanceof SessionLost) return error.message.endsWith(ABANDONED);
  return error instanceof GatewayAway || (error instanceof StoreFailed && error.status === undefined);
}

export class JobGroup {
  readonly #id: string;
  #opened: Promise<void> | undefined;

  constructor(
    private readonly fleet: Fleet,
    private readonly title: string,
    private readonly options: GroupOptions,
  ) {
    this.#id = options.group ?? randomUUID();
  }

  /** Reaches the gateway and clears leftovers, once. @throws GatewayAway, Refused */
  open(): Promise<void> {
    this.#opened ??= this.#clear();
    return this.#opened;
  }

  /** The caller's options over those of one job. A list in the caller's `requires` replaces the derived one. */
  optionsFor(own: WorkOptions): WorkOptions {
    const { onEvent: _, ...given } = this.options;
    return {
      abandonAfterSec: ABANDON_AFTER_SEC,
      projectId: this.#id,
      ...given,
      ...own,
      requires: { ...own.requires, ...given.requires },
    };
  }

  /** Runs `work` in a session of its own. Without a `part` it is the whole encode. */
  async run<T>(part: string | undefined, work: (session: MediaSession) => Promise<T>, own: WorkOptions): Promise<T> {
    await this.open();
    const title = (this.options.name ?? this.title).slice(0, MAX_TITLE_LENGTH);
    const name = part === undefined ? title : `${title} / ${part}`;
    const onEvent = (event: SessionEvent): void => {
      own.onEvent?.(event);
      if (this.options.onEvent !== undefined) this.options.onEvent(event, part ?? title);
      // A program that listens to nothing would seem to hang.
      else if (event.type === 'waiting' && !event.why.includes('busy')) this.fleet.warn(`the work waits: ${event.why}`);
    };
    for (let tries = 1; ; tries += 1) {
      const executionId = `${this.#id}:${randomUUID()}`;
      try {
        return await this.fleet.media(work, this.optionsFor({ ...own, name, executionId, onEvent }));
      } catch (error) {
        if (!maySleepExplain(error) || tries === MAX_TRIES) throw error;
        onEvent({ type: 'lost', why: error.message });
      }
    }
  }

  async #clear(): Promise<void> {
    const { api, files } = this.fleet;
    const { signal, projectId = this.#id } = this.options;
    const patience = { until: Date.now() + FIRST_ANSWER_WITHIN_MS, signal };
    const find = `${this.#id}:`;
    // The waiting ones first, or they would take the slots that the others free.
    for (const state of ['waiting', 'running']) {
      for (let cursor: unknown = ''; typeof cursor === 'string'; ) {
        const { body } = await api.call(
          'GET',
          `/jobs?${new URLSearchParams({ state, find, cursor })}`,
          undefined,
          patience,
        );
        const stale = ((body['jobs'] ?? []) as Json[]).filter(({ executionId }) =>
          String(executionId).startsWith(find),
        );
        await Promise.all(stale.map(({ id }) => cancelJob(api, String(id), patience)));
        cursor = body['next'];
      }
    }
    await removeAll(files, `projects/${encodeURIComponent(projectId)}/sources/${encodeURIComponent(find)}`);
  }
}

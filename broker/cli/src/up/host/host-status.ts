/** Keeps the status file of `up` current. */

import { withheldOffersOf } from '../../client/health/withheld-offers.js';
import { describePart, encodeNextTasks, writeUpStatus } from '../../client/state-dir/status-file.js';
import { LoadedScripts } from '../components/loaded-scripts.js';
import { plannedAttributes } from '../plan/task-attributes.js';
import type { HostPieces } from './host-pieces.js';
import { oncePerTurn } from './once-per-turn.js';

export class HostStatus {
  /**
   * Writes the status at most once per turn of the event loop. The status lists every component, so a write for each
   * change would take quadratic time.
   */
  readonly publishSoon: () => Promise<void> = oncePerTurn(() => this.publish());
  readonly #pieces: HostPieces;
  readonly #file: string;
  readonly #startedAt = Date.now();
  readonly #scripts = new LoadedScripts(() => void this.publishSoon());
  #hasEnded = false;

  constructor(pieces: HostPieces) {
    this.#pieces = pieces;
    this.#file = pieces.host.plan.config.file;
  }

  publish(): void {
    if (this.#hasEnded) return;
    const { host, supervisor, limits, log } = this.#pieces;
    const { stateDir, source, bencher, broker, faultyFiles = [] } = host.plan.config;
    const parts = supervisor.parts.map((part) => ({
      ...describePart(part),
      ...(part.resident && { resident: true }),
      ...(part.isOurs && part.executor !== undefined && { builtIn: true }),
      lastError: limits.lastErrorOf(part) ?? supervisor.lastErrorOf(part.name),
      ...(broker.enabled && { crashed: part.executor !== undefined && part.state.hasCrashed }),
      leavesAfter: host.leavesAfter(part.name),
    }));
    const stopping = host.isStopping;
    const scripts = this.#scripts.update(supervisor.parts);
    // A stopping host announces no task, because its next start reads the configuration again.
    const nextTasks = (stopping ? [] : parts)
      .flatMap(({ name, leavesAfter }) => (leavesAfter && /^task (.+)/s.exec(name)?.[1]) ?? [])
      .map((task) => [task, plannedAttributes(task, host.plan.config)] as const);
    try {
      writeUpStatus(stateDir, {
        config: this.#file,
        source,
        bencher,
        startedAt: this.#startedAt,
        stopping,
        parts,
        scripts,
        nextTasks: encodeNextTasks(nextTasks),
        faultyFiles,
        withheldOffers: withheldOffersOf(host.plan.config),
      });
    } catch (error) {
      // A full disk must not end the host.
      log('warn', 'up.status_unwritten', { reason: (error as Error).message });
    }
  }

  /** Makes later calls of {@link publish} do nothing. */
  end(): void {
    this.#hasEnded = true;
  }
}

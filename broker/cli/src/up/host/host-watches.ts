/**
 * Runs the host's background monitors: `[guest]`, `[notify]`, executor limits, standby, and silent or spoiled
 * components. They keep running while the host stops, and are reconfigured after a reload.
 */
import type { StatsView } from '@reelhost/protocol/internal';
import { rereadGate } from '../../client/health/broker-status.js';
import type { UpConfig } from '../../config/config.js';
import { watchSilence } from '../components/silence-watch.js';
import { followStandby } from '../components/standby-follower.js';
import { StandbyWatch } from '../components/standby-watch.js';
import type { GuestWatch } from '../guest/guest-watch.js';
import { Notifier } from '../notify/notifier.js';
import type { HostPieces } from './host-pieces.js';
import { oncePerTurn } from './once-per-turn.js';

export class HostWatches {
  /**
   * Call it when a component has changed, so that the broker can end the hold of a resident executor that has exited.
   */
  readonly reportResidentsSoon: () => Promise<void> = oncePerTurn(() => this.#reportResidents());
  readonly #pieces: HostPieces;
  readonly #guest: GuestWatch;
  readonly #notifier: Notifier;
  readonly #standby: StandbyWatch | undefined;
  /** When the broker last found each executor spoiled, so that one finding causes one replacement. */
  readonly #spoiledAt = new Map<string, number>();
  #endSilenceWatch = (): void => {};
  #hasEnded = false;

  constructor(pieces: HostPieces, guest: GuestWatch) {
    const { host, supervisor, log } = pieces;
    const { socket, stateDir, broker } = host.plan.config;
    const deps = {
      onUpdate: () => this.followBroker(),
      onSpoiled: this.#replaceSpoiled.bind(this),
      hasResidents: () => host.hasResidents,
      parts: () => supervisor.parts,
    };
    this.#pieces = pieces;
    this.#guest = guest;
    this.#notifier = new Notifier({ socket, stateDir, log, isStopping: () => host.isStopping });
    this.#standby = broker.enabled ? new StandbyWatch(socket, deps) : undefined;
  }

  start(): void {
    const { host, limits } = this.#pieces;
    this.#watchSilence(host.plan.config);
    this.#notifier.configure(host.plan.config.notify);
    limits.review();
  }

  /** Call it after a reload. `applied` names the settings that have changed. */
  async follow(config: UpConfig, applied: readonly string[]): Promise<void> {
    this.#pieces.limits.review();
    await this.#guest.setRules(config.guest);
    this.#notifier.configure(config.notify);
    if (applied.includes('guest')) await rereadGate(config.socket);
    if (applied.includes('restart') && !this.#hasEnded) this.#watchSilence(config);
  }

  /** Stops and starts executors, as the broker's last update asks. */
  followBroker(): void {
    const { host, supervisor } = this.#pieces;
    if (this.#standby !== undefined) host.wake(followStandby(this.#standby, host.plan, supervisor));
  }

  /**
   * Lets `[notify]` read the host's problems when the broker or a bridge is given up, which ends the host. If it
   * returns a promise, the host's stop must wait until that resolves.
   */
  noteGivenUp(name: string): Promise<void> | undefined {
    return this.#notifier.noteGivenUp(name);
  }

  async end(): Promise<void> {
    this.#hasEnded = true;
    this.#pieces.limits.end();
    await this.#notifier.end();
    this.#endSilenceWatch();
    this.#guest.end();
    this.#standby?.end();
  }

  #replaceSpoiled({ executor, at, job_id: jobId }: NonNullable<StatsView['spoiled']>[number]): void {
    const { host, supervisor, log } = this.#pieces;
    if (this.#spoiledAt.get(executor) === at) return;
    this.#spoiledAt.set(executor, at);
    const part = supervisor.parts.find((each) => each.executor === executor);
    if (part === undefined || host.isStopping || host.leavesAfter(part.name) !== null) return;
    log('warn', 'up.part_spoiled', { part: part.name, lastJob: jobId });
    host.replace(part.name, 'all');
  }

  #reportResidents(): void {
    const { host } = this.#pieces;
    if (this.#hasEnded || !host.hasResidents) return;
    host.updatePolicy();
    this.followBroker();
  }

  /** Restarts the silence watch. It also runs during a stop, which must not wait for ever for a frozen executor. */
  #watchSilence({ socket, restart }: UpConfig): void {
    this.#endSilenceWatch();
    this.#endSilenceWatch = watchSilence(socket, restart.silent_sec * 1_000, this.#pieces.supervisor);
  }
}

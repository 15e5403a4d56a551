/**
 * Decides whether the container engine's disk is too full to offer workspaces. It never withdraws the offer while a
 * session is open, because that session can still publish and delete its files.
 */
import { diskSpace } from '@reelhost/daemon/platform/disk-space';

/** The free space of one engine. */
export class EngineSpace {
  #withdrawalReason: string | undefined;

  /** `rootDir` is undefined for an engine on another machine. */
  constructor(
    private readonly rootDir: string | undefined,
    private readonly reserveBytes: number,
    private readonly hasOpenSession: () => Promise<boolean>,
  ) {}

  /** Measures the disk. @returns why nothing is offered now, or undefined if the offer stands */
  async withdrawalReason(): Promise<string | undefined> {
    const shortage = await this.shortage();
    const isNew = shortage !== undefined && this.#withdrawalReason === undefined;
    if (!isNew || !(await this.hasOpenSession())) this.#withdrawalReason = shortage;
    return this.#withdrawalReason;
  }

  /** @returns a message if less than the reserve is free, or undefined if the space suffices or is unknown */
  async shortage(): Promise<string | undefined> {
    const { rootDir, reserveBytes } = this;
    if (rootDir === undefined) return undefined;
    const space = await diskSpace(rootDir).catch(() => undefined);
    if (space === undefined || space.totalBytes === 0 || space.freeBytes >= reserveBytes) return undefined;
    // Leave the changing free space out of the message, because each new message makes the executor register its task
    // again.
    const reserveMib = Math.ceil(reserveBytes / 1024 ** 2);
    return `less than ${reserveMib} MiB are free on the container engine's disk (${rootDir}); free some space there, or lower --disk-reserve-bytes`;
  }
}

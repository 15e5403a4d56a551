/**
 * Watches the owners of running steps while the broker is away. A script takes the death of a step's command for the
 * step's end, so the step must not run on until the broker is back to order its kill.
 */
import { existsSync, readFileSync } from 'node:fs';
import type { Execute } from '@reelhost/protocol';
import { orElse } from './process-list.js';
import type { Run } from './run.js';

const POLL_MS = 20;

type Owner = NonNullable<NonNullable<Execute['step_rules']>['owners']>[number];

export class OwnerWatch {
  #timer: NodeJS.Timeout | undefined;
  /** The owners whose death the broker has already answered with a plain cancel. */
  readonly #excused = new WeakSet<Owner>();

  constructor(
    private readonly runs: ReadonlyMap<string, Run>,
    private readonly isConnected: () => boolean,
    private readonly kill: (executionId: string) => void,
  ) {}

  /** Call this when the connection has ended. The watch ends by itself. */
  start(): void {
    if (this.#timer !== undefined) return;
    for (const { isAborted, owners } of this.runs.values())
      if (isAborted) for (const owner of owners.filter(isDead)) this.#excused.add(owner);
    this.#timer = setInterval(() => this.#check(), POLL_MS).unref();
  }

  #check(): void {
    if (this.isConnected() || this.runs.size === 0) {
      clearInterval(this.#timer);
      this.#timer = undefined;
      return;
    }
    // Look for the marker last, because it is set before the signal that ends the owner.
    const endsStep = (owner: Owner): boolean => !this.#excused.has(owner) && isDead(owner) && !existsSync(owner.unless);
    for (const [executionId, run] of this.runs) if (run.owners.some(endsStep)) this.kill(executionId);
  }
}

/** False in any doubt. A reused pid hides a death only until the broker is back. */
function isDead({ pid }: Owner): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ESRCH';
  }
  return orElse(() => /^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8')), false);
}

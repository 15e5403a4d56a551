/** Decides when a process tree that has got SIGTERM gets SIGKILL. */

export class KillDeadline {
  hasPassed = false;
  readonly #timers: NodeJS.Timeout[] = [];
  #endListening: (() => void) | undefined;

  /**
   * @param force once its signal has fired, at most its `killAfterMs` remain
   * @param kill is called at most once, with the time since SIGTERM, or without one after {@link killNow}
   */
  constructor(
    private readonly force: { readonly signal: AbortSignal; readonly killAfterMs: number } | undefined,
    private readonly kill: (afterMs?: number) => void,
  ) {}

  /**
   * Call this when the tree gets SIGTERM.
   * @param extensionMs is called when `graceMs` is over, and returns the time to add. It postpones no forced SIGKILL.
   */
  start(graceMs: number, extensionMs?: () => number): void {
    const startedAt = performance.now();
    const extend = (): void => {
      const moreMs = extensionMs?.() ?? 0;
      if (moreMs === 0) this.#pass(graceMs);
      else this.#timers.push(setTimeout(() => this.#pass(graceMs + moreMs), moreMs));
    };
    this.#timers.push(setTimeout(extend, graceMs));
    if (this.force === undefined) return;
    const { signal, killAfterMs } = this.force;
    const shorten = (): void => {
      const afterMs = Math.round((performance.now() - startedAt) / 1_000) * 1_000 + killAfterMs;
      this.#timers.push(setTimeout(() => this.#pass(afterMs), killAfterMs));
    };
    if (signal.aborted) shorten();
    else signal.addEventListener('abort', shorten);
    this.#endListening = () => signal.removeEventListener('abort', shorten);
  }

  killNow(): void {
    this.#pass();
  }

  /** Call this when the run has ended. Nothing is killed afterwards, because its pids may be reused. */
  cancel(): void {
    this.hasPassed = true;
    for (const timer of this.#timers) clearTimeout(timer);
    this.#endListening?.();
  }

  #pass(afterMs?: number): void {
    if (this.hasPassed) return;
    this.cancel();
    this.kill(afterMs);
  }
}

/**
 * Makes a step's command end as its program would if the script had run that program directly.
 *
 * At SIGINT, SIGTERM or SIGHUP it cancels the step, and exits only after the step's program, which could otherwise
 * overwrite what the script's next command writes. If the script itself is being ended, the command waits only while
 * the script's executor leaves time for the trap, which a shell runs afterwards. It then must not exit before the script
 * has got its signal, because the script would go on, or exit without its trap. The broker handles the command's death.
 */
import { setTimeout as wait } from 'node:timers/promises';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { acceptExtension, endingSince } from '@reelhost/daemon/output/ending-marker';
import { outputDirOf } from '@reelhost/daemon/output/pieces';
import { SAVE_MS } from '@reelhost/protocol/internal';
import { type BrokerClient, BrokerError, type JobHandle, type JobOutcome } from '@reelhost/sdk';
import { enclosingJob } from '../caller/enclosing-job.js';

/**
 * The longest wait for the reply to a cancel once the script has no time for its step, or the broker is gone. A forced
 * stop gives a script 2 s to exit, and this is half of that.
 */
const STOP_WITHIN_MS = 1_000;
/** How long each cancel request waits for the step's program to exit. Even a forced stop waits for one. */
const EXIT_WITHIN_MS = 250;
const POLL_MS = 50;
/** The longest wait for the signal that ends the script. It is reached only if the script's executor hangs. */
const SIGNAL_WITHIN_MS = 30_000;
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

export class StepSignals {
  #jobId = '';
  #isCancelled = false;
  #stopped: Promise<void> | undefined;
  /** When this command stops waiting for the step's program, if the script is being ended. */
  #waitsUntil: number | undefined;
  readonly #script = enclosingJob() ?? '';

  constructor(private readonly client: BrokerClient) {}

  /**
   * Makes the signals cancel this job. Call it in the same turn of the event loop as `enqueue`. Any earlier, the
   * cancel could be sent before the request; any later, the step could already be running when a signal arrives.
   */
  cover(jobId: string): void {
    if (this.#jobId === '') for (const signal of SIGNALS) process.on(signal, this.#onSignal);
    this.#jobId = jobId;
  }

  /** Follows the job that the reply to `enqueue` has named, which may be that of an earlier attempt. */
  follow({ jobId, outcome }: JobHandle): void {
    this.#jobId = jobId;
    const onOutcome = ({ state }: JobOutcome): void => {
      this.#isCancelled = state === 'cancelled';
    };
    outcome.then(onOutcome, () => undefined);
  }

  /**
   * Waits until this command may exit, and removes the signal handlers. If a signal arrives first, the process ends
   * before this resolves.
   * @param error why the step could not be requested
   */
  async release(error?: unknown): Promise<void> {
    if ((await this.#isCancelledByEnd()) || (await this.#isRefusedByEnd(error))) await this.#awaitSignal();
    await this.#stopped;
    this.#stopListening();
  }

  /**
   * Waits for the program of a step that someone else has cancelled, because the outcome comes before its end. Returns
   * whether the script is being ended, by an executor that will signal this process too.
   */
  async #isCancelledByEnd(): Promise<boolean> {
    if (!this.#isCancelled || this.#stopped !== undefined) return false;
    const isInTree = Boolean(process.env['REELHOST_JOB_STATE_DIR'] || process.env['REELHOST_OWNER']);
    return (await this.#awaitProgram()) === 'scriptEnds' && isInTree;
  }

  /** Whether the broker has refused the step because the command executor is about to end the script, or has begun to. */
  async #isRefusedByEnd(error: unknown): Promise<boolean> {
    if (!(error instanceof BrokerError) || error.details.reason !== 'parent') return false;
    if (!process.env['REELHOST_JOB_STATE_DIR']) return false;
    const script = await this.client.status(this.#script).catch(() => undefined);
    return script !== undefined && script.state !== 'completed' && script.state !== 'discarded';
  }

  /** Waits for the signal that ends the script. A command that a trap has started after that signal gets none. */
  async #awaitSignal(): Promise<void> {
    if ((this.#endingSince() ?? Number.POSITIVE_INFINITY) > performance.timeOrigin) await wait(SIGNAL_WITHIN_MS);
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    this.#stopped ??= this.#stop(signal);
  };

  async #stop(signal: NodeJS.Signals): Promise<void> {
    await Promise.race([this.#awaitProgram(), this.#awaitDeadline()]);
    this.#stopListening();
    process.kill(process.pid, signal);
  }

  /** Cancels the step, and waits until its program has ended or the script has no more time for that. */
  async #awaitProgram(): Promise<'scriptEnds' | 'over'> {
    for (; ; await wait(POLL_MS)) {
      // An error ends the wait. Either the step has ended by itself, or the host is gone.
      const reply = await this.client.cancel(this.#jobId, { waitMs: EXIT_WITHIN_MS }).catch(() => undefined);
      const scriptEnds = reply?.parentEnding === true;
      if (reply?.stopped !== false || (scriptEnds && !this.#extendWait())) return scriptEnds ? 'scriptEnds' : 'over';
    }
  }

  /** Resolves when this command must exit for the script's trap, whether or not the broker has replied. */
  async #awaitDeadline(): Promise<void> {
    const mustExit = (): boolean =>
      this.#endingSince() !== undefined && !(this.client.isConnected && this.#extendWait());
    do {
      while (!mustExit()) await wait(POLL_MS);
      await wait(STOP_WITHIN_MS);
    } while (!mustExit());
  }

  /** Takes the time that the script's executor offers for the step's save. Returns whether any is left. */
  #extendWait(): boolean {
    const outputDir = this.#outputDir();
    if (outputDir === undefined || !acceptExtension(outputDir, this.#script)) return false;
    this.#waitsUntil ??= performance.now() + SAVE_MS;
    return performance.now() < this.#waitsUntil;
  }

  #endingSince(): number | undefined {
    const outputDir = this.#outputDir();
    return outputDir === undefined ? undefined : endingSince(outputDir, this.#script);
  }

  #outputDir(): string | undefined {
    const stateDir = stateDirOf(this.client.terms);
    return stateDir === undefined ? undefined : outputDirOf(stateDir);
  }

  #stopListening(): void {
    for (const signal of SIGNALS) process.off(signal, this.#onSignal);
  }
}

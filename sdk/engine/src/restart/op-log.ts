/**
 * Gives each op its id, which is a hash of that op and of all earlier ops in the job. If the work has an `executionId`,
 * each id is written to the log in the store before its op is sent. This file is the driver of core/restart.ts, which
 * makes every decision.
 */
import { randomUUID } from 'node:crypto';
import { type Answer, decide, type LogWrite, type RestartInput } from '../core/restart.js';
import {
  initialState,
  isSessionAhead,
  type Outcome,
  type RestartState,
  type Restoration,
  repeats,
  restorationOf,
  type Work,
} from '../core/restart-state.js';
import { Cancelled, GatewayAway, Refused } from '../errors.js';
import type { FileStore } from '../files/file-store.js';
import { hashOf } from './hash.js';
import { isRefusal, type LogStore } from './log-store.js';

/**
 * Thrown when a restarted program's op differs from the logged one, so that it cannot use the earlier run's session.
 */
export class Diverged extends Error {}

export interface Resumable {
  readonly work: Work;
  readonly store: LogStore;
  readonly warn: (text: string) => void;
}

export class OpLog {
  #state: RestartState;

  /** Without `resumable` nothing is stored, and no later run can resume. */
  constructor(private readonly resumable?: Resumable) {
    this.#state = initialState(resumable?.work);
  }

  get isResumable(): boolean {
    return this.resumable !== undefined;
  }

  /** Whether every step so far was a repetition of an earlier run. */
  get isRepeating(): boolean {
    return repeats(this.#state);
  }

  /** Whether the session's log lists ops of an earlier run that this run has not repeated yet. */
  get isAhead(): boolean {
    return isSessionAhead(this.#state);
  }

  /**
   * If the latest step was answered from the log instead of being sent, the id of the earlier job in which it ran.
   * Otherwise undefined.
   */
  get inheritedFrom(): string | undefined {
    return this.#state.inheritedFrom;
  }

  /** Whether this run has found the log of an earlier one. */
  get isRestart(): boolean {
    return this.#state.earlier !== undefined;
  }

  /** Whether the program must set `onRestart`. All that the earlier run has left must then stay for the next run. */
  get isAmbiguous(): boolean {
    return this.#state.mode === 'ambiguous';
  }

  /** @throws Refused if {@link isAmbiguous} */
  throwIfAmbiguous(): void {
    if (!this.isAmbiguous) return;
    throw new Refused(
      'the work begins with another call than the interrupted run with its executionId. ' +
        "Set onRestart to 'continue' if it needs that run's files, or to 'repeat' if it must not see them",
    );
  }

  /** Whether this run has had a session. */
  get hasOpened(): boolean {
    return this.#state.hasOpened;
  }

  /**
   * Records a call of the program, even before the work has a job. A restarted program's first call is compared with
   * the recorded ones, to see whether it repeats the earlier run.
   */
  called(op: string, path: string | undefined): void {
    this.#apply({ type: 'called', op, name: hashOf([op, path]) });
  }

  /**
   * Starts the log of a new job, or takes over the log of a job that an earlier run ordered.
   * @returns false if this run must not use that earlier job
   * @throws Refused if {@link isAmbiguous}
   */
  async claim(jobId: string, isNew: boolean): Promise<boolean> {
    const { mode, work } = this.#state;
    const earlier = mode === 'undecided' ? await this.resumable?.store.read(isNew, work.hasJournal) : undefined;
    const answer = await this.#applyAndWrite({ type: 'jobOrdered', jobId, isNew, earlier });
    this.throwIfAmbiguous();
    if (answer?.type === 'resume') this.resumable?.store.adopt();
    return answer?.type !== 'startOver';
  }

  opened(): void {
    this.#apply({ type: 'sessionOpened' });
  }

  /**
   * How to restore the current session. It is undefined while steps still get the logged outcomes of earlier jobs. The
   * earlier run restored this session only after those steps, and this run must do so at the same point.
   */
  get restoration(): Restoration | undefined {
    return this.#state.ahead.inherited.length > 0 ? undefined : restorationOf(this.#state);
  }

  /** Notes that an earlier run's files were removed from the workspace's journal, so that the program can be warned. */
  journalDropped(): void {
    this.#apply({ type: 'journalDropped' });
  }

  /** Records that the session is restored, so that a later run may continue in it. */
  async markRestored(): Promise<void> {
    await this.#applyAndWrite({ type: 'sessionRestored' });
  }

  /** Records that the session is closing, so that no later run resumes it. */
  async markClosing(): Promise<void> {
    await this.#applyAndWrite({ type: 'closeBegun' });
  }

  /**
   * Returns the id with which to send the next op. If that op has already finished in an earlier job, it returns the
   * logged outcome instead, and the op must not be sent.
   * @throws Diverged
   */
  async next(digest: string): Promise<string | Outcome> {
    const answer = await this.#applyAndWrite({
      type: 'stepAsked',
      digest,
      hash: hashOf([this.#state.position.lastId, digest]),
    });
    if (answer?.type === 'send') return answer.opId ?? randomUUID();
    if (answer?.type === 'inherit') return structuredClone(answer.outcome);
    throw new Diverged();
  }

  /** Notes the outcome of one of the program's steps. */
  finished(outcome: Outcome): void {
    if (!this.isResumable) return;
    const bytes = Buffer.byteLength(JSON.stringify(outcome));
    // Store a copy, because the program may change the result that it receives.
    this.#apply({ type: 'stepFinished', outcome: structuredClone(outcome), bytes });
  }

  /**
   * Notes a lost job. `isEviction` means that the gateway ended the job to free its runner for other work, because this
   * process had not renewed the job in time.
   */
  lost(why: string, isEviction: boolean): void {
    this.#apply({ type: 'jobLost', why, isEviction });
  }

  /** Notes that this run has ended a job of an earlier run, which it cannot use. */
  gaveUp(why: string): void {
    this.#apply({ type: 'jobGivenUp', why });
  }

  /** Removes the stored log, so that a restarted program does not use the current job. */
  async remove(store: FileStore): Promise<void> {
    await this.resumable?.store.remove(store);
  }

  async #applyAndWrite(input: RestartInput): Promise<Answer | undefined> {
    const { write, answer } = this.#apply(input);
    if (write !== undefined) await this.#write(write);
    return answer;
  }

  #apply(input: RestartInput): { readonly write?: LogWrite; readonly answer?: Answer } {
    const { state, warnings = [], ...rest } = decide(this.#state, input);
    this.#state = state;
    for (const text of warnings) this.resumable?.warn(text);
    return rest;
  }

  async #write({ log, isNewJob, hasOps }: LogWrite): Promise<void> {
    if (this.resumable === undefined) return;
    const { store, warn } = this.resumable;
    if (!isNewJob && !store.mayHoldLog) return;
    try {
      await store.write(log);
    } catch (error) {
      if (error instanceof Cancelled || error instanceof GatewayAway) throw error;
      // If the store has refused a job's first log, there is nothing to remove, and it may refuse the removal too.
      if (!hasOps && isRefusal(error)) store.disown();
      // Remove the stored log, because the work can go on without a log, but not with one that lacks an op.
      await store.remove();
      warn(`after a restart this work would start over, because its log cannot be stored: ${(error as Error).message}`);
    }
  }
}

/**
 * Gives each op its id, a hash of the op and of all before it in the job. Work with an `executionId` also writes the
 * ids to the store, each before its op is sent. core/restart.ts makes every decision; this file is its driver.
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
import { Cancelled, GatewayAway } from '../errors.js';
import type { FileStore } from '../files/file-store.js';
import { hashOf } from './hash.js';
import { isRefusal, type LogStore } from './log-store.js';

/** The program does not repeat its earlier run, so it cannot use that run's session. */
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

  /** Whether the session has seen ops that this run has not reached. */
  get isAhead(): boolean {
    return isSessionAhead(this.#state);
  }

  /**
   * The id of the earlier job whose logged outcome the latest step got. Undefined if the step went to the current job.
   */
  get inheritedFrom(): string | undefined {
    return this.#state.inheritedFrom;
  }

  /** Whether this run has found the log of an earlier one. */
  get isRestart(): boolean {
    return this.#state.earlier !== undefined;
  }

  /** Whether this run has had a session. */
  get hasOpened(): boolean {
    return this.#state.hasOpened;
  }

  /** Notes a call of the program, before it has a job. */
  called(op: string, path: string | undefined): void {
    this.#apply({ type: 'called', op, name: hashOf([op, path]) });
  }

  /** Starts or reads the log of a job. @returns false for an existing job that this run must not use */
  async claim(jobId: string, isNew: boolean): Promise<boolean> {
    const { mode, work } = this.#state;
    const earlier = mode === 'undecided' ? await this.resumable?.store.read(isNew, work.hasJournal) : undefined;
    const answer = await this.#applyAndWrite({ type: 'jobOrdered', jobId, isNew, earlier });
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

  /** Notes that the journal held files of an earlier run, which this run must not see. */
  journalDropped(): void {
    this.#apply({ type: 'journalDropped' });
  }

  /** Records that the session is restored, so that a later run may continue in it. */
  async markRestored(): Promise<void> {
    await this.#applyAndWrite({ type: 'sessionRestored' });
  }

  /** From now on no later run uses this session. */
  async markClosing(): Promise<void> {
    await this.#applyAndWrite({ type: 'closeBegun' });
  }

  /** The id of the next op, which may then be sent, or the outcome that it had in an earlier job. @throws Diverged */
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

  /** Notes a lost job. `isEviction` means that the gateway took the job from this run, which was silent but alive. */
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

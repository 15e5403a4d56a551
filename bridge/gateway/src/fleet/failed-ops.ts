/** Keeps this replica's latest failed ops, for `failedOps` of `GET /runners`. The full history is in the database. */
import { short } from '../core/fleet.js';
import { failureOfOp, type OpAnswer } from './failure-text.js';

export interface FailedOp {
  readonly jobId: string;
  readonly runnerKey: string;
  readonly op: string;
  readonly at: string;
  readonly code: string;
  readonly message: string;
}

const MOST = 50;
const MESSAGE_LENGTH = 300;

export class FailedOps {
  #latest: FailedOp[] = [];

  /** The newest come first. */
  get latest(): readonly FailedOp[] {
    return this.#latest;
  }

  /** Notes the answer of an op if it is a failure. */
  note(op: Pick<FailedOp, 'jobId' | 'runnerKey' | 'op'>, answer: OpAnswer, now: number): void {
    const flaw = failureOfOp(op.op, answer);
    if (flaw === undefined) return;
    const message = short(flaw.message, MESSAGE_LENGTH);
    const failed = { ...op, at: new Date(now).toISOString(), code: flaw.code, message };
    this.#latest = [failed, ...this.#latest].slice(0, MOST);
  }
}

/**
 * The ops that failed here lately, for people who look for the reason. They stay in memory: what a program writes may
 * hold anything, so it gets into no database.
 */
import { lastErrorLine } from '@reelhost/daemon/last-error-line';
import { safeLine } from '@reelhost/daemon/log-output';
import type { RunnerMessage } from '@reelhost/reelbolt-protocol';
import { short } from '../core/fleet.js';

export interface FailedOp {
  readonly jobId: string;
  readonly runnerKey: string;
  readonly op: string;
  readonly at: string;
  readonly code: string;
  readonly message: string;
}

type Answer = (RunnerMessage & { type: 'op.response' })['payload'];

const MOST = 50;
const MESSAGE_LENGTH = 300;

export class FailedOps {
  #latest: FailedOp[] = [];

  /** The newest come first. */
  get latest(): readonly FailedOp[] {
    return this.#latest;
  }

  /** Notes the answer of an op if it is a failure. */
  note(op: Pick<FailedOp, 'jobId' | 'runnerKey' | 'op'>, answer: Answer, now: number): void {
    const flaw = flawOf(answer);
    if (flaw === undefined || flaw.code === 'cancelled') return;
    const message = short(safeLine(flaw.message.slice(0, 2 * MESSAGE_LENGTH)), MESSAGE_LENGTH);
    const failed = { ...op, at: new Date(now).toISOString(), code: flaw.code, message };
    this.#latest = [failed, ...this.#latest].slice(0, MOST);
  }
}

/** A program that failed has answered well, with its exit code. */
function flawOf(answer: Answer): { readonly code: string; readonly message: string } | undefined {
  if (!answer.ok) return answer.error;
  const { exitCode, stderrTail, stderr } = answer.result;
  if (typeof exitCode !== 'number' || exitCode === 0) return undefined;
  const output = typeof stderrTail === 'string' ? stderrTail : typeof stderr === 'string' ? stderr : '';
  return { code: `exit_${exitCode}`, message: lastErrorLine(output) ?? '' };
}

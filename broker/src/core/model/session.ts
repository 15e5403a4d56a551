/** Defines a session, a directory that a sequence of jobs shares. See docs/reference/local-protocol.md, Sessions. */
import type { ErrorCode, SessionState } from '@reelhost/protocol';
import { isFinal, type Job, type StoredExecution } from './job.js';
import type { Timer } from './timers.js';

/** A session. Only an `open` one takes jobs. Only a `closed` one has no directory. */
export class Session {
  state: SessionState = 'open';
  closedAt: number | null = null;
  /** These four fields identify the executor that a pinned session is bound to. They are copied from its `Peer`. */
  runtimeId: string | null = null;
  runtimeIdentity: string | null = null;
  runtimePid: number | null = null;
  runtimeMark: string | null = null;
  /** UTC ms at which the broker stopped waiting for the session's executor. Null unless the session is lost. */
  lostAt: number | null = null;
  /** The current job. It stays here until its execution has ended too. */
  running: Job | null = null;
  runningExecution: StoredExecution | null = null;
  /**
   * The last job that had to wait while the session's pins (links to cached sources) are replaced with copies. That job
   * may have been cancelled since. Null if no copying is in progress.
   */
  awaitsCopies: Job | null = null;
  /** Callbacks that send the replies to pending `close_session` requests once the session has closed. */
  readonly closers: (() => void)[] = [];
  graceTimer: Timer | null = null;
  /** The timer that polls for the disconnected executor of a pinned session, or that closes a lost session. */
  lossTimer: Timer | null = null;
  /** Ids of finished jobs whose results are kept, oldest first. */
  readonly kept: string[] = [];
  /** Whether the session's last execution is known to have stopped. The reply to `close_session` reports this. */
  stopped = true;

  /** `labels`: raw JSON text of a flat object of strings. */
  constructor(
    readonly id: string,
    readonly task: string,
    public labels: string,
    readonly openedAt: number,
  ) {}
}

export function isBusy(session: Session): boolean {
  return session.running !== null || session.runningExecution !== null;
}

/** Frees the session for its next job, once the current job and that job's execution have both ended. */
export function release(session: Session): void {
  const { running, runningExecution } = session;
  if (runningExecution === null && running !== null && isFinal(running.state)) session.running = null;
}

/** Why a session cannot be used for a task: the error code and a text. Null if it can. */
export function unusableSession({ id, state, task }: Session, wanted: string): [ErrorCode, string] | null {
  if (state === 'lost') return ['session_lost', `session ${id} lost the runtime that held it`];
  if (state !== 'open') return ['session_closed', `session ${id} is closed`];
  if (task === wanted) return null;
  return ['session_conflict', `session ${id} is open for the task ${task}; open another session for another task`];
}

export function sessionText(session: Session, { sessionsDir }: { readonly sessionsDir: string }): string {
  return `{"session_id":${JSON.stringify(session.id)},"task":${JSON.stringify(session.task)},"dir":${JSON.stringify(`${sessionsDir}/${session.id}`)},"state":"${session.state}","labels":${session.labels},"opened_at":${session.openedAt},"closed_at":${session.closedAt},"running_job_id":${session.running === null ? 'null' : `"${session.running.id}"`},"runtime_id":${session.runtimeId === null ? 'null' : JSON.stringify(session.runtimeId)}}`;
}

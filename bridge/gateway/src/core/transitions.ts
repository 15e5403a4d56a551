/**
 * Defines a job's states and the events that change them (specification: Job lifecycle, leases and fencing). Every SQL
 * statement that changes a job's state is generated from {@link JOB_TRANSITIONS}, so none can allow what that table
 * forbids. An event without an entry changes nothing.
 *
 * If an engine client reports its job as failed, the job goes through the events of a cancellation, but ends as Failed
 * instead of Cancelled.
 */

/** Job states; the last four are terminal. */
export type JobState = 'Queued' | 'Assigned' | 'Running' | 'Succeeded' | 'Failed' | 'Cancelled' | 'Expired';

/** The events of a job. Their names are past tense. */
export type JobEvent =
  | 'claimed'
  | 'accepted'
  | 'rejected'
  | 'acceptWindowPassed'
  | 'resumed'
  | 'completedSucceeded'
  | 'completedCancelled'
  | 'failed'
  | 'closedByEngine'
  | 'cancelledWhileQueued'
  | 'cancelAcknowledged'
  | 'cancelGracePassed'
  | 'sessionLeaseExpired'
  | 'oneShotLeaseExpired'
  | 'oneShotAttemptsExhausted';

/** All states in order. */
export const JOB_STATES: readonly JobState[] = [
  'Queued',
  'Assigned',
  'Running',
  'Succeeded',
  'Failed',
  'Cancelled',
  'Expired',
];

/** Maps a job's state and an event to its next state. No other transition is allowed. */
export const JOB_TRANSITIONS: Readonly<Record<JobState, Readonly<Partial<Record<JobEvent, JobState>>>>> = {
  Queued: { claimed: 'Assigned', cancelledWhileQueued: 'Cancelled' },
  Assigned: {
    accepted: 'Running',
    resumed: 'Running',
    rejected: 'Queued',
    acceptWindowPassed: 'Queued',
    cancelAcknowledged: 'Cancelled',
    cancelGracePassed: 'Cancelled',
    sessionLeaseExpired: 'Expired',
    oneShotLeaseExpired: 'Queued',
    oneShotAttemptsExhausted: 'Failed',
  },
  Running: {
    resumed: 'Running',
    completedSucceeded: 'Succeeded',
    completedCancelled: 'Cancelled',
    failed: 'Failed',
    closedByEngine: 'Succeeded',
    cancelAcknowledged: 'Cancelled',
    cancelGracePassed: 'Cancelled',
    sessionLeaseExpired: 'Expired',
    oneShotLeaseExpired: 'Queued',
    oneShotAttemptsExhausted: 'Failed',
  },
  Succeeded: {},
  Failed: {},
  Cancelled: {},
  Expired: {},
};

/** The states in which `event` may happen, and the one state to which it leads. */
export function moveOf(event: JobEvent): { readonly from: readonly JobState[]; readonly to: JobState } {
  const from = JOB_STATES.filter((state) => JOB_TRANSITIONS[state][event] !== undefined);
  const [to, ...others] = new Set(from.map((state) => JOB_TRANSITIONS[state][event]));
  if (to === undefined || others.length > 0) throw new Error(`${event} must lead to one state`);
  return { from, to };
}

/** Succeeded, Failed, Cancelled or Expired: no event leaves these states. */
export function isTerminal(state: JobState): boolean {
  return Object.keys(JOB_TRANSITIONS[state]).length === 0;
}

/** Words the states of the dashboard's rows. The page shows these texts, and the gateway searches them for Find. */
import type { Doing, Machine } from './fleet.js';
import type { JobSummary } from './history.js';

/** The tasks for which a runner is quarantined. */
export function quarantinedTasksOf({ tasks }: Machine): string[] {
  return tasks.filter(({ quarantine }) => quarantine !== null).map(({ name }) => name);
}

/** Whether a runner's quarantine for all work has run out, and no job has succeeded there since. */
export function isOnTrial({ state, quarantine }: Machine): boolean {
  return state === 'online' && quarantine !== null;
}

export function runnerStateOf(machine: Machine): string {
  if (machine.state === 'away') return 'offline';
  if (isOnTrial(machine)) return 'on trial';
  const tasks = machine.state === 'online' ? quarantinedTasksOf(machine) : [];
  return tasks.length === 0 ? machine.state : `quarantined for ${tasks.join(', ')}`;
}

/** Describes a runner's current activity for a job. */
export function doing({ state, op, stage }: Doing): string {
  if (state === 'offered') return 'starting';
  if (state === 'stopping') return 'stopping';
  if (state === 'away') return 'runner offline';
  if (state === 'lost') return 'lease lost, about to end';
  if (op === null && stage === null) return 'idle';
  return op === null || stage === null || op === stage ? (op ?? stage ?? '') : `${op}: ${stage}`;
}

/** `finishedAt` may be a time in any form. */
type Outcome = Pick<JobSummary, 'state' | 'cancel' | 'error'> & { readonly finishedAt: string | number | null };

export function stateOf({ state, cancel, finishedAt, error }: Outcome): string {
  if (error?.code === 'handed_back') return 'handed back';
  if (cancel !== null && finishedAt === null) return 'stopping';
  return state === 'Queued' ? 'waiting' : state === 'Assigned' ? 'starting' : state.toLowerCase();
}

const CANCEL_CAUSES: Readonly<Record<string, string>> = {
  cancelled: '',
  abandoned: 'abandoned by its engine client',
  execution_ended: 'its execution was ended',
  session_timeout: 'it reached its time limit',
  idle_timeout: 'it was idle for too long',
  sender_revoked: 'its sender was revoked',
};

/** Why a job failed, waits or was cancelled. */
export function reasonOf({ error, waiting, cancel }: Pick<JobSummary, 'error' | 'waiting' | 'cancel'>): string {
  if (error?.code === 'handed_back') return `${error.message}. Nothing failed.`;
  if (error !== null) return `${error.op ?? ''} ${error.code}: ${error.message}`.trim();
  if (cancel?.by !== undefined) return cancel.by === 'timeout' ? 'for a timeout' : `by the ${cancel.by}`;
  const why = cancel?.why ?? '';
  return waiting?.message ?? CANCEL_CAUSES[why] ?? why;
}

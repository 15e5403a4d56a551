/**
 * Renders a job's cancel button and its dialog. The job may end while the operator reads the dialog, so the dialog is
 * outside the lists, and closes only after a cancel has taken effect.
 */
import { type ComponentChildren, createContext, type JSX } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { JobPage, JobSummary } from '../src/core/history.ts';
import { useAction } from './action.ts';
import { read } from './calls.ts';
import { membershipOf } from './groups.ts';
import { type Named, titleOf } from './job-details.tsx';

/** `alsoCancelled` is present if the job has a key, by which the gateway cancels its other attempts. */
type Job = JobSummary & { readonly stepId: string; readonly alsoCancelled?: readonly string[] };
/** `list` gets the keyboard's focus if the button has gone when the dialog closes. */
type Request = { readonly job: Named; readonly list: HTMLElement | null };

const NOTHING =
  'Nothing was cancelled: the job had already ended, and the gateway knows of no later attempt. If its sender has sent it again, cancel the new row.';
const NOT_YET =
  'This attempt had already ended, and no other is waiting or running. If the sender tries the job again by itself, that attempt is cancelled.';

const Confirm = createContext<(request: Request) => void>(() => undefined);

export function WithCancel({ children }: { children: ComponentChildren }): JSX.Element {
  const [request, setRequest] = useState<Request>();
  const closed = (): void => {
    if (document.activeElement?.closest('section') == null) request?.list?.focus({ preventScroll: true });
    setRequest(undefined);
  };
  return (
    <Confirm.Provider value={setRequest}>
      {children}
      {request !== undefined && <CancelDialog key={request.job.id} job={request.job} closed={closed} />}
    </Confirm.Provider>
  );
}

export function CancelJob({ job, disabled }: { job: Named; disabled: boolean }): JSX.Element {
  const confirm = useContext(Confirm);
  return (
    <button
      type="button"
      class="quiet"
      aria-label={`Cancel: ${titleOf(job)}`}
      aria-disabled={disabled}
      onClick={({ currentTarget }) => disabled || confirm({ job, list: currentTarget.closest('section') })}
    >
      Cancel
    </button>
  );
}

function CancelDialog({ job, closed }: { job: Named; closed: () => void }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const { isBusy, problem, run } = useAction('Cancel');
  const [notice, setNotice] = useState('');
  const group = membershipOf(job);
  const others = group === undefined ? 'its later attempt' : `the unfinished parts of "${group.title}"`;
  const send = async (): Promise<void> => {
    setNotice('');
    const late = await cancelWork(job);
    if (late === '') dialog.current?.close();
    else setNotice(late);
  };
  return (
    <dialog ref={dialog} aria-label="Cancel" onClose={closed}>
      <h2>Cancel: {titleOf(job)}?</h2>
      <p>
        The job ends, and its unpublished output is removed.
        {group && ' If it is a chunk, its whole encode stops, but keeps its finished chunks.'} If the job has ended
        meanwhile, you cancel {others} instead. This cannot be undone.
      </p>
      <p role="alert" class="bad">
        {notice || problem}
      </p>
      <button type="button" onClick={() => dialog.current?.close()}>
        {notice === '' ? 'Keep it' : 'Close'}
      </button>{' '}
      <button type="button" class="danger" aria-disabled={isBusy} onClick={() => run(send)}>
        Cancel
      </button>
    </dialog>
  );
}

/** Cancels a job, or else the jobs that continue its work. Returns a notice if it has found none to cancel. */
async function cancelWork({ id }: Named): Promise<string> {
  const job = await cancel(id);
  if (isOperators(job)) return '';
  if (job.alsoCancelled !== undefined) return job.alsoCancelled.length > 0 ? '' : NOT_YET;
  const { key } = membershipOf(job) ?? {};
  const { executionId } = job;
  const filter = key === undefined ? { executionId } : { find: executionId.slice(0, executionId.lastIndexOf(':') + 1) };
  const continues = async (other: JobSummary): Promise<boolean> =>
    key === undefined ? (await read<Job>(`jobs/${other.id}`)).stepId === job.stepId : membershipOf(other)?.key === key;
  let isDone = false;
  for (let cursor: string | null = ''; cursor !== null; ) {
    const page: JobPage = await read(`jobs?${new URLSearchParams({ ...filter, state: 'waiting,running', cursor })}`);
    for (const other of page.jobs) {
      if (await continues(other)) isDone = isOperators(await cancel(other.id)) || isDone;
    }
    cursor = page.next;
  }
  return isDone ? '' : NOTHING;
}

const cancel = (id: string): Promise<Job> => read(`jobs/${encodeURIComponent(id)}?by=operator`, 'DELETE');
const isOperators = (job: Job): boolean => job.cancel?.by === 'operator';

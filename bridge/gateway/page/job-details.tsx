/** Renders a job's name in a row, and the dialog that the name opens. */
import { type ComponentChildren, createContext, Fragment, type JSX } from 'preact';
import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import type { FailureDetail, JobSummary } from '../src/core/history.ts';
import { reasonOf, stateOf } from '../src/core/row-words.ts';
import { read } from './calls.ts';
import { membershipOf } from './groups.ts';
import { usePolled } from './polling.ts';
import { sequelOf } from './words.ts';

export type Named = Pick<JobSummary, 'id' | 'name' | 'sender' | 'jobType' | 'executionId'> & {
  readonly task?: string | null;
};
type Detailed = JobSummary & { readonly requires: object; readonly failures: readonly FailureDetail[] };

const OpenJob = createContext<(job: Named) => void>(() => undefined);
export const titleOf = ({ name, executionId }: Named): string => name ?? executionId;

/** Provides the job details dialog. It is rendered outside the lists, so that it stays open when its row disappears. */
export function WithJobDetails({ children }: { children: ComponentChildren }): JSX.Element {
  const [job, setJob] = useState<Named>();
  return (
    <OpenJob.Provider value={setJob}>
      {children}
      {job !== undefined && <Details job={job} closed={() => setJob(undefined)} />}
    </OpenJob.Provider>
  );
}

export function JobName({ job }: { job: Named }): JSX.Element {
  const open = useContext(OpenJob);
  const { part } = membershipOf(job) ?? {};
  return (
    <div class={part === undefined ? '' : 'member'}>
      <button type="button" class="link" aria-label={`Details: ${titleOf(job)}`} onClick={() => open(job)}>
        {part ?? titleOf(job)}
      </button>
      <small title={job.id}>
        {job.id.slice(0, 8)} {job.task ?? job.jobType}
        {job.sender !== undefined && ` from ${job.sender}`}
      </small>
    </div>
  );
}

function Details({ job, closed }: { job: Named; closed: () => void }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  const { value, problem } = usePolled(job.id, () => read<Detailed>(`jobs/${encodeURIComponent(job.id)}`));
  return (
    <dialog ref={dialog} class="details" aria-label="Job details" onClose={closed}>
      <h2>{titleOf(job)}</h2>
      <p class="bad">{problem}</p>
      <dl>
        {Object.entries(value === undefined ? {} : factsOf(value))
          .filter(([, text]) => text)
          .map(([term, text]) => (
            <Fragment key={term}>
              <dt>{term}</dt>
              <dd>{text}</dd>
            </Fragment>
          ))}
      </dl>
      {value?.failures
        .filter(({ code }) => code !== 'handed_back')
        .map(({ op, code, runnerName, message, log }) => (
          <div key={`${op} ${code}`}>
            <p>
              {op ?? 'The job'} failed{runnerName !== null && ` on ${runnerName}`}: <b>{code}</b> {message}
            </p>
            {log !== null && <pre>{log}</pre>}
          </div>
        ))}
      <button type="button" onClick={() => dialog.current?.close()}>
        Close
      </button>
    </dialog>
  );
}

function factsOf(job: Detailed): Record<string, string | null> {
  const local = (at: string | null): string | null => at && new Date(at).toLocaleString();
  return {
    State: stateOf(job),
    Reason: reasonOf(job),
    Afterwards: sequelOf(job),
    Job: job.id,
    Execution: job.executionId,
    ...(job.task == null ? { Type: job.jobType } : { Task: job.task }),
    Sender: job.sender ?? null,
    Organisation: job.orgId,
    Requires: Object.keys(job.requires).length === 0 ? null : JSON.stringify(job.requires),
    Runner: job.runnerName,
    Created: local(job.createdAt),
    Started: local(job.startedAt),
    Finished: local(job.finishedAt),
  };
}

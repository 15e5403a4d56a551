/** Renders the list of all jobs, a page at a time. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { JobPage, JobTotal } from '../src/core/history.ts';
import { reasonOf, stateOf } from '../src/core/row-words.ts';
import { read } from './calls.ts';
import { CancelJob } from './cancel.tsx';
import { grouped } from './groups.ts';
import { JobName } from './job-details.tsx';
import { usePolled } from './polling.ts';
import { Cell, List } from './table.tsx';
import { age, sequelOf } from './words.ts';

const FILTERS = ['All', 'Waiting', 'Running', 'Finished', 'Succeeded', 'Failed', 'Cancelled'];
const PAGE_SIZE = 25;
/**
 * The maximum number of API requests to fill one page of the list. A search may need several, because a reply can have
 * fewer jobs than were requested.
 */
const MAX_REQUESTS = 10;

export function Jobs({ find, now }: { find: string; now: number }): JSX.Element {
  const [filter, setFilter] = useState('All');
  const query = String(new URLSearchParams({ find, state: filter === 'All' ? '' : filter.toLowerCase() }));
  const [paged, setPaged] = useState({ query, cursors: [] as string[] });
  if (paged.query !== query) setPaged({ query, cursors: [] });
  const cursors = paged.query === query ? paged.cursors : [];
  const cursor = cursors.at(-1) ?? '';
  const { value, problem } = usePolled(`${query} ${cursor}`, () => loadPage(query, cursor));
  const next = value?.next ?? null;
  const none = next === null ? 'No job matches.' : 'No match so far. "Older" searches further back.';
  const empty = value !== undefined ? none : problem === undefined ? 'Loading …' : '';
  return (
    <List
      title="Jobs"
      groups={grouped}
      part={{ total: 0, list: value?.jobs ?? [] }}
      size={value === undefined ? '' : sizeOf(value)}
      empty={empty}
      mayCollapse={value !== undefined && next === null && cursor === '' && filter === 'All'}
      heads={{ Job: '27%', Runner: '15%', State: '10%', Reason: '33%', Age: '7%', '': '8%' }}
      row={(job) => (
        <tr key={job.id}>
          <Cell name="Job">
            <JobName job={job} />
          </Cell>
          <Cell name="Runner">{job.runnerName}</Cell>
          <Cell name="State">{stateOf(job)}</Cell>
          <Cell name="Reason">
            <span class={job.error === null || job.error.code === 'handed_back' ? 'soft' : 'bad'}>{reasonOf(job)}</span>
            {job.hasLaterAttempt && <p class="soft">{sequelOf(job)}</p>}
          </Cell>
          <Cell name="Age">{age(job.createdAt, now)}</Cell>
          <Cell name="">{job.finishedAt === null && <CancelJob job={job} disabled={job.cancel !== null} />}</Cell>
        </tr>
      )}
    >
      <nav aria-label="Filter and pages">
        {FILTERS.map((one) => (
          <button key={one} type="button" class="quiet" aria-pressed={one === filter} onClick={() => setFilter(one)}>
            {one}
          </button>
        ))}
        <span class="bad">{problem}</span>
        <div class="pages">
          {[
            { name: 'Newer', to: cursors.length > 0 && cursors.slice(0, -1) },
            { name: 'Older', to: next !== null && [...cursors, next] },
          ].map(({ name, to }) => (
            <button
              key={name}
              type="button"
              class="quiet"
              aria-disabled={!to}
              onClick={() => to && setPaged({ query, cursors: to })}
            >
              {name}
            </button>
          ))}
        </div>
      </nav>
    </List>
  );
}

function sizeOf({ total, isExact, jobs }: JobPage & JobTotal): string {
  // A page's search goes further back than that of the total.
  return isExact ? total.toLocaleString('en') : `at least ${Math.max(total, jobs.length).toLocaleString('en')}`;
}

async function loadPage(query: string, cursor: string): Promise<JobPage & JobTotal> {
  let page: JobPage = { jobs: [], next: cursor };
  for (let sent = 0; sent < MAX_REQUESTS && page.next !== null && page.jobs.length < PAGE_SIZE; sent += 1) {
    const more: JobPage = await read(`jobs?${query}&limit=${PAGE_SIZE - page.jobs.length}&cursor=${page.next}`);
    page = { jobs: [...page.jobs, ...more.jobs], next: more.next };
  }
  if (cursor === '' && page.next === null) return { ...page, total: page.jobs.length, isExact: true };
  return { ...page, ...(await read<JobTotal>(`total?${query}`)) };
}

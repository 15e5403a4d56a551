/** The four lists. Each row says what happens, and what a person can do about it. */
import type { JSX } from 'preact';
import type { Failure, Machine, Part, QueueRow, Work } from '../src/core/fleet.ts';
import { Act } from './act.tsx';
import { grouped } from './groups.ts';
import { CancelJob, JobName } from './job-details.tsx';
import { Cell, List } from './table.tsx';
import { advice, age, count, doing, pace, STATES } from './words.ts';

export function InWork({ part, now }: { part: Part<Work>; now: number }): JSX.Element {
  return (
    <List
      title="Running"
      groups={grouped}
      part={part}
      empty="No job is running."
      heads={{ Job: '27%', Runner: '15%', Activity: '17%', Progress: '26%', Since: '7%', '': '8%' }}
      row={(work) => {
        const { jobId, name, executionId, machine, percent, detail, startedAt } = work;
        return (
          <tr key={jobId}>
            <Cell name="Job">
              <JobName job={{ ...work, id: jobId }} />
            </Cell>
            <Cell name="Runner">{machine}</Cell>
            <Cell name="Activity">{doing(work)}</Cell>
            <Cell name="Progress">
              {percent !== null && (
                <>
                  <progress max={100} value={percent} aria-label={`Progress of ${name ?? executionId}`} />{' '}
                  {Math.floor(percent)} %{' '}
                </>
              )}
              <small title={detail ?? ''}>{pace(detail)}</small>
            </Cell>
            <Cell name="Since">{age(startedAt, now)}</Cell>
            <Cell name="">
              <CancelJob job={{ ...work, id: jobId }} disabled={work.state === 'stopping'} />
            </Cell>
          </tr>
        );
      }}
    />
  );
}

export function Queue({ part, now }: { part: Part<QueueRow>; now: number }): JSX.Element {
  return (
    <List
      title="Queue"
      part={part}
      empty="No job is waiting."
      heads={{ Type: '59%', For: '14%', Waiting: '9%', Longest: '9%', Running: '9%' }}
      row={(row) => (
        <tr key={row.target + row.jobType}>
          <Cell name="Type">
            {row.jobType}
            {row.unserved > 0 && (
              <p class="bad">
                {count(row.unserved, 'job')} cannot start: {row.unservedWhy}. <code>reelhost status</code> on a host
                lists what it offers.
              </p>
            )}
          </Cell>
          <Cell name="For">{row.target === 'CloudPool' ? 'the pool' : 'organisations'}</Cell>
          <Cell name="Waiting">{row.waiting.toLocaleString('en')}</Cell>
          <Cell name="Longest">{age(row.oldestAt, now)}</Cell>
          <Cell name="Running">{row.held.toLocaleString('en')}</Cell>
        </tr>
      )}
    />
  );
}

export function Machines({ part, now }: { part: Part<Machine>; now: number }): JSX.Element {
  return (
    <List
      title="Runners"
      part={part}
      empty="No runner has connected yet."
      heads={{ Name: '14%', Organisation: '10%', State: '30%', Jobs: '7%', Activity: '13%', Version: '11%', '': '15%' }}
      row={(machine) => {
        const {
          key,
          name,
          kind,
          orgId,
          state,
          isPaused,
          since,
          slots,
          jobs,
          doing: first,
          version,
          ffmpegVersion,
        } = machine;
        return (
          <tr key={key}>
            <Cell name="Name">
              <span title={key}>{name}</span>
              <small title={machine.labels.join(', ')}>{machine.labels.join(', ')}</small>
            </Cell>
            <Cell name="Organisation">{orgId ?? 'pool'}</Cell>
            <Cell name="State">
              <i class={machine.offersNothing ? 'paused' : state} /> {STATES[state]}{' '}
              <small>{since !== null && age(since, now)}</small>
              <Problems machine={machine} now={now} />
            </Cell>
            <Cell name="Jobs">
              {jobs} of {slots}
            </Cell>
            <Cell name="Activity">{first === null ? '' : doing(first)}</Cell>
            <Cell name="Version">
              {version}
              {ffmpegVersion && ffmpegVersion !== 'none' && <p class="soft">ffmpeg {ffmpegVersion}</p>}
              {machine.isOutdated && <p class="bad">Too old to get work. Update reelhost there.</p>}
            </Cell>
            <Cell name="">
              <Act
                call={[isPaused ? 'DELETE' : 'PUT', `api/runners/${encodeURIComponent(key)}/pause`]}
                name={isPaused ? 'Resume' : 'Pause'}
                about={name}
              />{' '}
              {kind === 'Desktop' && (
                <Act
                  call={['DELETE', `api/devices/${encodeURIComponent(key.slice('device:'.length))}`]}
                  name="Revoke"
                  about={name}
                  question="It loses its jobs at once, and its key is no longer accepted. To come back it needs a new invitation."
                />
              )}
            </Cell>
          </tr>
        );
      }}
    />
  );
}

function Problems({ machine, now }: { machine: Machine; now: number }): JSX.Element {
  const { key, name, kind, quarantine, offersNothing, sharedKeyAt } = machine;
  return (
    <>
      {quarantine !== null && (
        <>
          <p class="bad">
            {count(quarantine.failures, 'job')} failed in a row. <b>{quarantine.code}</b> {quarantine.message}
          </p>
          <span class="soft">
            {Date.parse(quarantine.until) > now
              ? `Next trial in ${age(new Date(now).toISOString(), Date.parse(quarantine.until))}.`
              : 'On trial: one job at a time.'}
          </span>{' '}
          <Act call={['DELETE', `api/runners/${encodeURIComponent(key)}/quarantine`]} name="Release" about={name} />
        </>
      )}
      {offersNothing && (
        <p class="bad">
          Offers no job type. Run <code>reelhost doctor</code> there.
        </p>
      )}
      {sharedKeyAt !== null && (
        <p class="bad">
          Two hosts share this {kind === 'Desktop' ? 'key' : 'name'} (last seen {age(sharedKeyAt, now)} ago).{' '}
          {kind === 'Desktop'
            ? 'Revoke it, delete the key file on both, and invite each.'
            : 'Give each its own worker name.'}
        </p>
      )}
    </>
  );
}

export function Failures({ part, now }: { part: Part<Failure>; now: number }): JSX.Element {
  return (
    <List
      title="Recent failures"
      groups={grouped}
      part={part}
      empty="Nothing has failed."
      heads={{ Job: '27%', Runner: '15%', Reason: '50%', Ago: '8%' }}
      row={(failure) => (
        <tr key={failure.jobId + failure.at + failure.op + failure.code}>
          <Cell name="Job">
            <JobName job={{ ...failure, id: failure.jobId }} />
          </Cell>
          <Cell name="Runner">{failure.machine}</Cell>
          <Cell name="Reason">
            {failure.op} <b>{failure.code}</b> {failure.message}
            <p class="soft">
              {advice(failure)}
              {failure.reason === 'runner' && (
                <>
                  {' '}
                  <code>reelhost doctor</code> may name the cause.
                </>
              )}
            </p>
          </Cell>
          <Cell name="Ago">{age(failure.at, now)}</Cell>
        </tr>
      )}
    />
  );
}

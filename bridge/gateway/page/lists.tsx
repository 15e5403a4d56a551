/** Renders the lists of running jobs, the queue, the runners and the recent failures. */
import { Fragment, type JSX } from 'preact';
import type { Failure, Machine, Part, Revoked, TaskQueueRow, Work } from '../src/core/fleet.ts';
import { doing, isOnTrial, quarantinedTasksOf, runnerStateOf } from '../src/core/row-words.ts';
import { Act } from './act.tsx';
import { CancelJob } from './cancel.tsx';
import { grouped } from './groups.ts';
import { JobName } from './job-details.tsx';
import { Cell, List } from './table.tsx';
import { advice, age, count, pace, sequelOf, timeLeft } from './words.ts';

export function InWork({ part, now }: { part: Part<Work>; now: number }): JSX.Element {
  return (
    <List
      title="Running"
      groups={grouped}
      part={part}
      empty="No job is running."
      heads={{ Job: '27%', Runner: '15%', Activity: '17%', Progress: '26%', Elapsed: '7%', '': '8%' }}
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
            <Cell name="Elapsed">{age(startedAt, now)}</Cell>
            <Cell name="">
              <CancelJob job={{ ...work, id: jobId }} disabled={work.state === 'stopping'} />
            </Cell>
          </tr>
        );
      }}
    />
  );
}

export function Queue({ part, jobs, now }: { part: Part<TaskQueueRow>; jobs: number; now: number }): JSX.Element {
  return (
    <List
      title="Queue"
      part={part}
      size={part.total === 0 ? '' : jobs.toLocaleString('en')}
      empty="No job is waiting."
      heads={{ 'Task or type': '59%', Target: '14%', Waiting: '9%', Oldest: '9%', Running: '9%' }}
      row={(row) => (
        <tr key={JSON.stringify([row.target, row.jobType, row.task])}>
          <Cell name="Task or type">
            {row.task ?? row.jobType}
            {row.unserved > 0 && (
              <p class="bad">
                {count(row.unserved, 'job')} cannot start: {row.unservedWhy}.
              </p>
            )}
          </Cell>
          <Cell name="Target">{row.target === 'CloudPool' ? 'pool workers' : 'joined hosts'}</Cell>
          <Cell name="Waiting">{row.waiting.toLocaleString('en')}</Cell>
          <Cell name="Oldest">{age(row.oldestAt, now)}</Cell>
          <Cell name="Running">{row.held.toLocaleString('en')}</Cell>
        </tr>
      )}
    />
  );
}

export function Machines({
  part,
  revoked,
  now,
}: {
  part: Part<Machine>;
  revoked: Part<Revoked>;
  now: number;
}): JSX.Element {
  return (
    <List
      title="Runners"
      part={{ total: part.total + revoked.total, list: [...part.list, ...revoked.list] }}
      empty="The fleet has no runner."
      heads={{ Name: '14%', Organisation: '10%', State: '34%', Jobs: '13%', Version: '14%', '': '15%' }}
      row={(machine) => {
        if (machine.state === 'revoked') return <RevokedRow key={machine.key} runner={machine} now={now} />;
        const { key, name, kind, orgId, isPaused, slots, jobs, doing: first, version, ffmpegVersion } = machine;
        const tasks = machine.tasks.map((task) => task.name).join(', ');
        return (
          <tr key={key}>
            <Cell name="Name">
              <span title={key}>{name}</span>
              <small title={machine.labels.join(', ')}>{machine.labels.join(', ')}</small>
              {tasks !== '' && <small title={tasks}>offers {tasks}</small>}
            </Cell>
            <Cell name="Organisation">{orgId ?? 'pool'}</Cell>
            <Cell name="State">
              <State machine={machine} now={now} />
              <Problems machine={machine} now={now} />
            </Cell>
            <Cell name="Jobs">
              {jobs}&nbsp;of&nbsp;{slots}
              {first !== null && <p class="soft">{doing(first)}</p>}
            </Cell>
            <Cell name="Version">
              {version}
              {ffmpegVersion && ffmpegVersion !== 'none' && <p class="soft">ffmpeg {ffmpegVersion}</p>}
              {machine.isOutdated && <p class="bad">Below the minimum version. Update reelhost on this host.</p>}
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
                  question="The host loses its jobs at once, and its key is no longer accepted. To rejoin, it needs a new invitation."
                />
              )}
            </Cell>
          </tr>
        );
      }}
    />
  );
}

function RevokedRow({ runner, now }: { runner: Revoked; now: number }): JSX.Element {
  return (
    <tr>
      <Cell name="Name">
        <span title={runner.key}>{runner.name}</span>
      </Cell>
      <Cell name="Organisation">{runner.orgId}</Cell>
      <td data-name="State" colSpan={4}>
        <p>
          <i class="away" /> revoked <Since at={runner.since} now={now} />
        </p>
      </td>
    </tr>
  );
}

function State({ machine, now }: { machine: Machine; now: number }): JSX.Element {
  const { state, since, causes, offersNothing } = machine;
  const isPartial = isOnTrial(machine) || (state === 'online' && quarantinedTasksOf(machine).length > 0);
  const ofTasks = machine.tasks.flatMap(({ quarantine }) => quarantine?.since ?? []).sort();
  const quarantinedAt = machine.quarantine?.until ?? ofTasks[0] ?? null;
  return (
    <>
      {(causes.length === 0 || state === 'away') && (
        <p>
          <i class={offersNothing ? 'faulty' : isPartial ? 'quarantined' : state} /> {runnerStateOf(machine)}{' '}
          <Since at={isPartial ? quarantinedAt : since} now={now} />
        </p>
      )}
      {causes.map(({ code, text, isFault, since: at, until, note }) => (
        <Fragment key={code}>
          <p>
            <i class={isFault ? 'faulty' : 'paused'} /> {isFault ? <b class="fault">{text}</b> : text}{' '}
            <Since at={at} now={now} />
          </p>
          {until !== null && <p class="soft">Resumes in {timeLeft(until, now)}.</p>}
          {note !== null && (
            <p class="soft">
              Owner's note: <bdi>{note}</bdi>
            </p>
          )}
        </Fragment>
      ))}
    </>
  );
}

export function Since({ at, now }: { at: string | null; now: number }): JSX.Element | null {
  if (at === null) return null;
  const date = new Date(at);
  const isToday = date.toDateString() === new Date(now).toDateString();
  const text = date.toLocaleString([], {
    hourCycle: 'h23',
    timeStyle: 'short',
    ...(!isToday && { dateStyle: 'medium' }),
  });
  return (
    <small class="since" title={`${age(at, now)} ago`}>
      since {text}
    </small>
  );
}

function Problems({ machine, now }: { machine: Machine; now: number }): JSX.Element {
  const { key, name, kind, tasks, offersNothing, sharedKeyAt } = machine;
  const quarantines = [
    { of: '', quarantine: machine.quarantine },
    ...tasks.map((task) => ({ of: ` of ${task.name}`, quarantine: task.quarantine })),
  ];
  return (
    <>
      {quarantines.map(
        ({ of, quarantine }) =>
          quarantine !== null && (
            <>
              <p class="bad">
                {count(quarantine.failures, 'job')}
                {of} failed in a row. <b>{quarantine.code}</b> {quarantine.message}
              </p>
              <p class="soft">
                {Date.parse(quarantine.until) > now
                  ? `Gets a test job${of} in ${timeLeft(quarantine.until, now)}.`
                  : `Gets one job${of} at a time until one succeeds.`}
              </p>
            </>
          ),
      )}
      {quarantines.some(({ quarantine }) => quarantine !== null) && (
        <div>
          <Act call={['DELETE', `api/runners/${encodeURIComponent(key)}/quarantine`]} name="Release" about={name} />{' '}
          <span class="soft">ends all quarantines of this runner.</span>
        </div>
      )}
      {offersNothing && (
        <p class="bad">
          Offers no job type. Run <code>reelhost doctor</code> on this host.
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
      few={5}
      empty="Nothing has failed."
      heads={{ Job: '27%', Runner: '15%', Reason: '50%', Age: '8%' }}
      row={(failure) => (
        <tr key={failure.jobId + failure.at + failure.op + failure.code}>
          <Cell name="Job">
            <JobName job={{ ...failure, id: failure.jobId }} />
          </Cell>
          <Cell name="Runner">{failure.machine}</Cell>
          <Cell name="Reason">
            {failure.op} <b>{failure.code}</b> {failure.message}
            <p class="soft">
              {sequelOf(failure)} {advice(failure)}
            </p>
          </Cell>
          <Cell name="Age">{age(failure.at, now)}</Cell>
        </tr>
      )}
    />
  );
}

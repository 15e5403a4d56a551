/** Renders the dashboard from the gateway's live updates. It stores no data of its own. */
import { type JSX, render } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { IsDown } from './action.ts';
import { checkLogin, follow, onLoggedOut, type Seen } from './calls.ts';
import { WithCancel } from './cancel.tsx';
import './fleet.css';
import { WithJobDetails } from './job-details.tsx';
import { Jobs } from './jobs.tsx';
import { Failures, InWork, Machines, Queue } from './lists.tsx';
import { Login, LogOut, logInByLink } from './login.tsx';
import { Senders } from './senders.tsx';
import { FEW, ListView } from './table.tsx';
import { age, count } from './words.ts';

const MANY = 500;
/** The debounce delay of the search box, so that typing causes one request instead of one for each letter. */
const TYPING_MS = 250;

function Page({ loggedOut }: { loggedOut: () => void }): JSX.Element {
  const [seen, setSeen] = useState<Partial<Seen & { find: string }>>({});
  /** How far the gateway's clock is ahead of ours. */
  const [skew, setSkew] = useState(0);
  const [find, setFind] = useState('');
  const [long, setLong] = useState<readonly string[]>([]);
  const isLong = long.length > 0;
  const [lostAt, setLostAt] = useState<number>();
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, []);
  useEffect(() => onLoggedOut(loggedOut), []);
  useEffect(() => {
    let stop = (): void => undefined;
    const timer = setTimeout(
      () => {
        stop = follow(find, isLong ? MANY : FEW, {
          news: (news) => {
            setSeen((before) => ({ ...before, ...news, ...(news.counts && { find }) }));
            if (news.at !== undefined) setSkew(news.at - Date.now());
            setLostAt(undefined);
          },
          lost: (since) => setLostAt((before) => before ?? since),
        });
      },
      find === '' ? 0 : TYPING_MS,
    );
    return () => {
      clearTimeout(timer);
      stop();
    };
  }, [find, isLong]);

  const { counts, taskQueue: queue, machines, revoked, senders, work, failures, trouble } = seen;
  const { onTrial = 0, quarantinedForTask = 0, queuedJobs = 0 } = seen;
  const at = now + skew;
  const isDown = lostAt !== undefined || Boolean(trouble);
  // The lists keep the rows of the previous search until the gateway answers.
  const isFiltered = `${find}${seen.find ?? ''}`.trim() !== '';
  return (
    <IsDown.Provider value={isDown}>
      <header>
        <h1>Fleet</h1>
        <p>{counts === undefined ? !isDown && 'Connecting …' : summary(counts, onTrial, quarantinedForTask)}</p>
        <input
          type="search"
          aria-label="Show only rows with these words"
          placeholder="Find"
          maxLength={200}
          value={find}
          onInput={(event) => setFind(event.currentTarget.value)}
        />
        <LogOut done={loggedOut} />
      </header>
      <p role="status">{lostAt === undefined ? trouble : lost(lostAt, now)}</p>
      {counts && queue && machines && revoked && senders && work && failures && (
        <main class={isDown ? 'old' : ''}>
          <ListView.Provider value={{ isFiltered, long, setLong }}>
            <WithJobDetails>
              <WithCancel>
                <InWork part={work} now={at} />
                <Queue part={queue} jobs={queuedJobs} now={at} />
                <Machines part={machines} revoked={revoked} now={at} />
                <Senders part={senders} now={at} />
                <Failures part={failures} now={at} />
                <Jobs find={find.trim()} now={at} />
              </WithCancel>
            </WithJobDetails>
          </ListView.Provider>
        </main>
      )}
    </IsDown.Provider>
  );
}

function lost(since: number, now: number): string {
  const at = new Date(since);
  return `No connection to the gateway since ${at.toLocaleTimeString()} (${age(at.toISOString(), now)}). Trying again.`;
}

function summary(counts: Seen['counts'], onTrial: number, quarantinedForTask: number): string {
  const { online, paused, draining, faulty, quarantined, away, waiting, held } = counts;
  const resting = paused + draining - faulty;
  const machines = [
    `${count(online - onTrial - quarantinedForTask, 'runner')} online`,
    resting > 0 && `${resting} paused`,
    faulty > 0 && `${faulty} with a fault`,
    quarantined > 0 && `${quarantined} quarantined`,
    onTrial > 0 && `${onTrial} on trial`,
    quarantinedForTask > 0 && `${quarantinedForTask} quarantined for a task`,
    away > 0 && `${away} offline`,
  ];
  return `${machines.filter(Boolean).join(', ')}. ${count(held, 'job')} running, ${waiting.toLocaleString('en')} waiting.`;
}

function App(): JSX.Element | null {
  const [isOpen, setOpen] = useState<boolean>();
  const [linkProblem, setLinkProblem] = useState('');
  useEffect(() => {
    const enter = async (): Promise<void> => {
      setLinkProblem(await logInByLink());
      setOpen((await checkLogin())?.status !== 401);
    };
    // A link that is pasted into this tab changes only the fragment, so the browser does not load the page again.
    addEventListener('hashchange', enter);
    void enter();
  }, []);
  const loggedOut = (): void => {
    setLinkProblem('');
    setOpen(false);
  };
  if (isOpen === undefined) return null;
  return isOpen ? <Page loggedOut={loggedOut} /> : <Login done={() => setOpen(true)} linkProblem={linkProblem} />;
}

/**
 * Drops the second click of a double click. The first one may have put another button under the pointer, such as Resume
 * in place of Pause, or a dialog's confirmation. Only Newer and Older are meant to be clicked in quick succession.
 */
function dropRepeatedClick(event: MouseEvent): void {
  if (event.detail > 1 && (event.target as Element).closest('nav') === null) event.stopPropagation();
}

addEventListener('click', dropRepeatedClick, { capture: true });
render(<App />, document.body);

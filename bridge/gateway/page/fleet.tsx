/** Renders the dashboard from the gateway's live updates. It stores no data of its own. */
import { type JSX, render } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { change, follow, type Seen } from './calls.ts';
import './fleet.css';
import { WithJobDetails } from './job-details.tsx';
import { Jobs } from './jobs.tsx';
import { Failures, InWork, Machines, Queue } from './lists.tsx';
import { Login } from './login.tsx';
import { age, count } from './words.ts';

const FEW = 50;
const MANY = 500;
/** The debounce delay of the search box, so that typing causes one request instead of one for each letter. */
const TYPING_MS = 250;

function Page({ loggedOut }: { loggedOut: () => void }): JSX.Element {
  const [seen, setSeen] = useState<Partial<Seen>>({});
  /** How far the gateway's clock is ahead of ours. */
  const [skew, setSkew] = useState(0);
  const [find, setFind] = useState('');
  const [isLong, setLong] = useState(false);
  const [lostAt, setLostAt] = useState<number>();
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, []);
  useEffect(() => {
    let stop = (): void => undefined;
    const timer = setTimeout(
      () => {
        stop = follow(find, isLong ? MANY : FEW, {
          news: (news) => {
            setSeen((before) => ({ ...before, ...news }));
            setSkew(news.at - Date.now());
            setLostAt(undefined);
          },
          lost: (since) => setLostAt((before) => before ?? since),
          loggedOut,
        });
      },
      find === '' ? 0 : TYPING_MS,
    );
    return () => {
      clearTimeout(timer);
      stop();
    };
  }, [find, isLong]);

  const { counts, taskQueue: queue, machines, work, failures, trouble } = seen;
  const at = now + skew;
  return (
    <>
      <header>
        <h1>Fleet</h1>
        <p>{counts === undefined ? 'Connecting …' : summary(counts)}</p>
        <input
          type="search"
          aria-label="Show only rows with this text"
          placeholder="Find"
          maxLength={200}
          value={find}
          onInput={(event) => setFind(event.currentTarget.value)}
        />
        <button type="button" class="quiet" onClick={() => void change('POST', 'logout').finally(loggedOut)}>
          Log out
        </button>
      </header>
      <p role="status">{lostAt === undefined ? trouble : lost(lostAt, now)}</p>
      {counts && queue && machines && work && failures && (
        <main class={lostAt === undefined && !trouble ? '' : 'old'}>
          <WithJobDetails>
            <InWork part={work} now={at} />
            <Queue part={queue} now={at} />
            <Machines part={machines} now={at} />
            <Failures part={failures} now={at} />
            {[queue, machines, work, failures].some(({ total, list }) => total > list.length) && !isLong && (
              <button type="button" onClick={() => setLong(true)}>
                Show longer lists
              </button>
            )}
            <Jobs find={find.trim()} now={at} />
          </WithJobDetails>
        </main>
      )}
    </>
  );
}

function lost(since: number, now: number): string {
  const at = new Date(since);
  return `No connection to the gateway since ${at.toLocaleTimeString()} (${age(at.toISOString(), now)}). Trying again.`;
}

function summary(counts: Seen['counts']): string {
  const { online, paused, draining, faulty, quarantined, away, waiting, held } = counts;
  const resting = paused + draining - faulty;
  const machines = [
    `${count(online, 'runner')} online`,
    resting > 0 && `${resting} paused`,
    faulty > 0 && `${faulty} with a fault`,
    quarantined > 0 && `${quarantined} quarantined`,
    away > 0 && `${away} offline`,
  ];
  return `${machines.filter(Boolean).join(', ')}. ${count(held, 'job')} running, ${waiting.toLocaleString('en')} waiting.`;
}

function App(): JSX.Element | null {
  const [isOpen, setOpen] = useState<boolean>();
  useEffect(() => {
    // A login link has its key in the fragment. Send it only to the gateway, and remove it from the browser's history.
    const key = location.hash.slice(1);
    history.replaceState(null, '', location.pathname);
    const login = key === '' ? Promise.resolve() : change('POST', 'login', { token: key }).catch(() => undefined);
    void login
      .then(() => fetch('page/session'))
      .then(
        ({ status }) => setOpen(status !== 401),
        () => setOpen(true),
      );
  }, []);
  if (isOpen === undefined) return null;
  return isOpen ? <Page loggedOut={() => setOpen(false)} /> : <Login done={() => setOpen(true)} />;
}

render(<App />, document.body);

/** Logs in, with the dashboard token or a login link, and logs out. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAction } from './action.ts';
import { change, type Refused } from './calls.ts';

/** `linkProblem` says why the login link with which the page was opened has not worked. */
export function Login({ done, linkProblem }: { done: () => void; linkProblem: string }): JSX.Element {
  const [token, setToken] = useState('');
  const { problem, run } = useAction('The login');
  const send = (event: Event): void => {
    event.preventDefault();
    run(() => change('POST', 'login', { token }).then(done));
  };
  return (
    <form class="login" onSubmit={send}>
      <h1>Fleet</h1>
      <label>
        Dashboard token
        <input
          type="password"
          autocomplete="current-password"
          required
          value={token}
          onInput={(event) => setToken(event.currentTarget.value)}
        />
      </label>
      <p>
        It is in the file <code>page-token</code> in the state directory of the gateway.
      </p>
      <button type="submit">Log in</button>
      <p role="alert">{problem || linkProblem}</p>
    </form>
  );
}

export function LogOut({ done }: { done: () => void }): JSX.Element {
  const { isBusy, problem, run } = useAction('Log out');
  const send = (): Promise<void> => change('POST', 'logout').then(done);
  return (
    <>
      <button type="button" class="quiet" aria-disabled={isBusy} onClick={() => run(send)}>
        {isBusy ? 'Logging out …' : 'Log out'}
      </button>
      <span role="alert" class="bad">
        {problem}
      </span>
    </>
  );
}

/** Logs in with the key in the address's fragment, if there is one. Returns why that has failed, or an empty string. */
export async function logInByLink(): Promise<string> {
  const key = location.hash.slice(1);
  if (key === '') return '';
  // Send the key only to the gateway, and remove it from the browser's history.
  history.replaceState(null, '', location.pathname);
  return await change('POST', 'login', { token: key }).then(
    () => '',
    ({ status, message }: Refused) =>
      status === 401
        ? 'The login link is not valid: it has been used, has expired or is incomplete. Log in with the token.'
        : `The login by link has failed: ${message}.`,
  );
}

/** Renders the login form for the dashboard token. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { change } from './calls.ts';

export function Login({ done }: { done: () => void }): JSX.Element {
  const [token, setToken] = useState('');
  const [problem, setProblem] = useState('');
  const send = (event: Event): void => {
    event.preventDefault();
    change('POST', 'login', { token }).then(done, ({ message }: Error) => setProblem(message));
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
      <p role="alert">{problem}</p>
    </form>
  );
}

/** Renders a button that calls the API. With `question`, it first asks for confirmation of the irreversible action. */
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { change } from './calls.ts';

export function Act({
  call,
  name,
  about,
  question,
  disabled = false,
}: {
  call: readonly ['PUT' | 'DELETE', string];
  name: string;
  /** The name of the job or runner that the button acts on, for screen readers and the confirmation dialog. */
  about: string;
  question?: string;
  disabled?: boolean;
}): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState('');
  const send = (): void => {
    dialog.current?.close();
    setBusy(true);
    setProblem('');
    change(...call)
      .catch(({ message }: Error) => setProblem(message))
      .finally(() => setBusy(false));
  };
  return (
    <>
      <button
        type="button"
        class="quiet"
        aria-label={`${name}: ${about}`}
        disabled={disabled || isBusy}
        onClick={() => (question === undefined ? send() : dialog.current?.showModal())}
      >
        {name}
      </button>
      <span role="alert" class="bad">
        {problem}
      </span>
      {question !== undefined && (
        <dialog ref={dialog} aria-label={name}>
          <h2>
            {name}: {about}?
          </h2>
          <p>{question} This cannot be undone.</p>
          <button type="button" onClick={() => dialog.current?.close()}>
            Keep it
          </button>{' '}
          <button type="button" class="danger" onClick={send}>
            {name}
          </button>
        </dialog>
      )}
    </>
  );
}

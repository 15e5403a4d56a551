/** Renders a button that calls the API. With `question`, it first asks for confirmation of the irreversible action. */
import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';
import { useAction } from './action.ts';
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
  const { isBusy, problem, run } = useAction(name);
  const send = (): void => {
    dialog.current?.close();
    run(() => change(...call));
  };
  const press = (): void => {
    if (disabled || isBusy) return;
    if (question === undefined) send();
    else dialog.current?.showModal();
  };
  return (
    <>
      <button
        type="button"
        class="quiet"
        aria-label={`${name}: ${about}`}
        // The attribute `disabled` would take the keyboard's focus away.
        aria-disabled={disabled || isBusy}
        onClick={press}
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

/** Provides the hook that sends a user's action to the gateway, and keeps its error for as long as that is true. */
import { createContext } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import type { Refused } from './calls.ts';

/** Whether the live updates show an outage of the gateway or its database. */
export const IsDown = createContext(false);

/** How long the error of an outage stays if the outage was too short for the live updates to show it. */
const SHORT_OUTAGE_MS = 10_000;

export interface Action {
  readonly isBusy: boolean;
  /** Why the latest try failed, or an empty string. */
  readonly problem: string;
  readonly run: (send: () => Promise<void>) => void;
}

export function useAction(name: string): Action {
  const isDown = useContext(IsDown);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<{ text: string; isOutage: boolean }>();
  useEffect(() => {
    if (!isDown) setError(undefined);
  }, [isDown]);
  useEffect(() => {
    if (isDown || error?.isOutage !== true) return;
    const timer = setTimeout(() => setError(undefined), SHORT_OUTAGE_MS);
    return () => clearTimeout(timer);
  }, [isDown, error]);
  const run = (send: () => Promise<void>): void => {
    if (isBusy) return;
    setBusy(true);
    setError(undefined);
    send()
      // The text is composed here, because `name` may change meanwhile, as from Pause to Resume.
      .catch(({ isOutage, isTimeout, message }: Refused) =>
        setError({ text: `${name} ${isTimeout ? 'may have' : 'has'} failed: ${message}.`, isOutage }),
      )
      .finally(() => setBusy(false));
  };
  return { isBusy, problem: error?.text ?? '', run };
}

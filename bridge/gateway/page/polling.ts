/** Provides the hook that polls the API for the job list and the job details. */
import { useEffect, useState } from 'preact/hooks';

const POLL_MS = 2_000;
/** The delay before the first request, so that typing a word causes only one. */
const DEBOUNCE_MS = 150;

interface Polled<T> {
  readonly value?: T;
  readonly problem?: string;
}

/**
 * Polls `load`, and returns its latest result. Polling restarts when `key` changes, and a result for another key is
 * never returned.
 */
export function usePolled<T>(key: string, load: () => Promise<T>): Polled<T> {
  const [latest, setLatest] = useState<Polled<T> & { key: string }>();
  useEffect(() => {
    let isOver = false;
    let polled: Polled<T> = {};
    const poll = async (): Promise<void> => {
      polled = await load().then(
        (value) => ({ value }),
        ({ message }: Error) => ({ ...polled, problem: message }),
      );
      if (isOver) return;
      setLatest({ ...polled, key });
      timer = setTimeout(poll, POLL_MS);
    };
    let timer = setTimeout(poll, DEBOUNCE_MS);
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [key]);
  return latest?.key === key ? latest : {};
}

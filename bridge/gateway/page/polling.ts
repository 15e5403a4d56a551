import { useEffect, useState } from 'preact/hooks';

const POLL_MS = 2_000;
/** Typing a word causes one request. */
const DEBOUNCE_MS = 150;

interface Polled<T> {
  readonly value?: T;
  readonly problem?: string;
}

/** The latest result of `load`. It starts again when `key` changes, and never returns the result for another key. */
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

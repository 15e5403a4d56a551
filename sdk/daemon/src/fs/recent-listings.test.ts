import { expect, it, onTestFinished, vi } from 'vitest';
import { RecentListings } from './recent-listings.js';

it('keeps only a large listing, for ten times its cost and at most a minute', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const listings = new RecentListings<string>();
  listings.offer('a', 'small', { entries: 1_000, ms: 500 });
  listings.offer('b', 'large', { entries: 1_001, ms: 500 });
  listings.offer('c', 'hung', { entries: 1_001, ms: 600_000 });
  const after = (ms: number): string[] => {
    vi.advanceTimersByTime(ms);
    return [...listings.values()];
  };
  expect([after(4_999), after(1), after(55_000)]).toEqual([['large', 'hung'], ['hung'], []]);
});

import type { EncodeProgress } from '@reelhost/engine';
import { afterEach, expect, it, vi } from 'vitest';
import type { LocalJob } from '../local/own-command.js';
import { Reporter } from './reporter.js';

afterEach(() => void vi.useRealTimers());

it('each transfer of an encode, and each try of it, has its own percentage and time left', () => {
  vi.useFakeTimers();
  const progress = vi.fn();
  const reporter = new Reporter({ progress } as unknown as LocalJob['context'], async function* () {});
  reporter.coordinate(undefined);
  const after10Sec = (share: number, transfer?: EncodeProgress['transfer']): string => {
    vi.advanceTimersByTime(9_500);
    reporter.showChunks({ share, finished: 0, chunks: 1, ...(transfer && { transfer }) });
    vi.advanceTimersByTime(500);
    const { percent, detail } = progress.mock.lastCall?.[0] ?? {};
    return `${percent} % ${detail}`;
  };
  expect([
    after10Sec(0, { stage: 'upload', share: 0 }),
    after10Sec(0, { stage: 'upload', share: 0.5 }),
    after10Sec(0, { stage: 'upload', share: 0 }),
    after10Sec(0, { stage: 'upload', share: 0.25 }),
    after10Sec(0.99),
    after10Sec(0.99, { stage: 'publish', share: 0.5 }),
    after10Sec(0.99, { stage: 'download', share: 0.75 }),
  ]).toEqual([
    '0 % upload',
    '50 % upload, 0:11 left',
    '0 % upload',
    '25 % upload, 0:32 left',
    '99 % on the fleet',
    '50 % upload by the runner',
    '75 % download',
  ]);
  reporter.end();
});

it('names a part that waits for memory, and says that the job waits only when no other part works', () => {
  vi.useFakeTimers();
  const progress = vi.fn();
  const reporter = new Reporter({ progress } as unknown as LocalJob['context'], async function* () {});
  reporter.coordinate(undefined);
  reporter.showChunks({ share: 0.25, finished: 1, chunks: 4 });
  reporter.steps.set('victim', { stage: 'waiting', detail: 'waiting for memory' });
  const beside = (stage: string): unknown => {
    reporter.steps.set('other', { stage });
    vi.advanceTimersByTime(500);
    return progress.mock.lastCall?.[0];
  };
  expect(beside('ffmpeg')).toMatchObject({ stage: 'ffmpeg', detail: '1 of 4 chunks, 1 waiting for memory' });
  expect(beside('queued')).toMatchObject({ stage: 'waiting', detail: 'waiting for memory' });
  reporter.end();
});

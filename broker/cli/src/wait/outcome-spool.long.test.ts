import { retainedBytes } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test, vi } from 'vitest';
import { EndPrinter } from './end-printer.js';
import { OutcomeSpool } from './outcome-spool.js';

const resultOf = (n: number): string => JSON.stringify(`${n}é`.padEnd(1_000_000, 'x'));

/** Adds ends at the places from `count` down to 1, so that all wait for place 0. */
async function waitingEnds(count: number) {
  const spool = new OutcomeSpool({ cancel: vi.fn() });
  const printed: (number | 'wrong')[] = [];
  const printer = new EndPrinter((at, { resultJson }) => printed.push(resultJson === resultOf(at) ? at : 'wrong'));
  const handles = [];
  for (let n = count; n > 0; n--) {
    const outcome = Promise.resolve({ state: 'completed', resultJson: resultOf(n) });
    handles.push(spool.hold({ jobId: `${n}`, outcome, progress: () => [] }));
    printer.add(n, await handles.at(-1).outcome);
  }
  return { printer, printed, handles };
}

test('results behind an unfinished job leave the memory, and are printed whole and in order', async () => {
  const before = retainedBytes();
  const { printer, printed, handles } = await waitingEnds(50);
  expect(retainedBytes() - before).toBeLessThan(20_000_000);
  expect(printed).toEqual([]);
  await printer.finish();
  expect(printed).toEqual(handles.map((_, n) => n + 1));
});

test('no result is lost without a temporary folder', async () => {
  vi.stubEnv('TMPDIR', '/dev/null/none');
  onTestFinished(() => void vi.unstubAllEnvs());
  const { printer, printed, handles } = await waitingEnds(12);
  await printer.finish();
  expect(printed).toEqual(handles.map((_, n) => n + 1));
});

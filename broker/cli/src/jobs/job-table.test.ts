import { expect, it } from 'vitest';
import { jobTable } from './job-table.js';

const train = (rate) => `python3 train.py --config configs/base.yaml --rate ${rate}`;
const row = (what, result = 'done') => ({ when: '14:02:11', job: 'c4915e20', what, took: '12 s', result });
const WAITS = 'waiting for a free command slot, behind 17 other jobs';

it('shows whole commands on a wide terminal', () => {
  expect(jobTable([row(train(0.1)), row(train(0.01), WAITS)], 160)).toEqual([
    `when      job       ${'what'.padEnd(55)}  took  `,
    `14:02:11  c4915e20  ${train(0.1)}   12 s  `,
    `14:02:11  c4915e20  ${train(0.01)}  12 s  `,
  ]);
});

it('keeps both ends of a command on 80 columns, and leaves space for the result', () => {
  const [, first, second] = jobTable([row(train(0.1)), row(train(0.01), WAITS)], 80);
  expect([first, second]).toEqual([
    expect.stringMatching(/python3 train\.py.*….*--rate 0\.1 /),
    expect.stringMatching(/python3 train\.py.*….*--rate 0\.01 /),
  ]);
  expect(80 - second.length).toBeGreaterThanOrEqual('waiting for a …'.length);
});

it('shows where the commands of a sweep differ, also in the middle', () => {
  const rates = ['0.1', '0.01', '0.5'];
  const [, ...lines] = jobTable(
    rates.map((rate) => row(`${train(rate)} --epochs 200 --out results/final`, WAITS)),
    80,
  );
  expect(lines).toEqual(rates.map((rate) => expect.stringContaining(`--rate ${rate} `)));
  expect(Math.max(...lines.map((line) => line.length))).toBeLessThan(80);
});

it('cuts nothing in a pipe, and does not pad all rows to a huge one', () => {
  const [, short, long] = jobTable([row('true'), row(train('1'.repeat(5_000)))], Number.POSITIVE_INFINITY);
  expect(long).toContain(train('1'.repeat(5_000)));
  expect(short.length).toBeLessThan(160);
});

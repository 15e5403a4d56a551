import { expect, it } from 'vitest';
import { outageIn, outageReport } from './gateway-outage.js';

it.each([undefined, 22_000])(
  'an outage since %s is read from its field, or behind an older broker from its text',
  (answeredAt) => {
    const outage = { gateway: 'https://gateway.example', why: 'refused (twice)', answeredAt };
    const report = outageReport(outage);
    expect(outageIn({ ...report, detail: 'other words' })).toEqual(outage);
    expect(outageIn({ detail: report.detail })).toEqual(outage);
    expect(outageIn({ detail: 'other words' })).toBeUndefined();
  },
);

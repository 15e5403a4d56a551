import { expect, it } from 'vitest';
import { outageIn, outageReport } from './gateway-outage.js';

it.each([undefined, 22_000])('an outage since %s is read from its field, and never from its text', (answeredAt) => {
  const outage = { gateway: 'https://gateway.example', why: 'refused (twice)', answeredAt };
  const report = outageReport(outage);
  expect(outageIn({ ...report, detail: 'other words' })).toEqual(outage);
  expect(outageIn({ ...report, outage: undefined })).toBeUndefined();
});

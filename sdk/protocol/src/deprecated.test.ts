import { expect, it } from 'vitest';
import { encodeMessage, raw } from './index.js';

it('encodeMessage writes the bytes of release d1403b0', () => {
  const result = raw('{"n":1.0}');
  expect(encodeMessage({ type: 'job_settled', request_id: 'r', job_id: 'j', state: 'completed', result })).toBe(
    '{"version":1,"type":"job_settled","request_id":"r","job_id":"j","state":"completed","result":{"n":1.0}}',
  );
});

import { expect, test } from 'vitest';
import { JobTokens } from './tokens.js';

test('any bytes work as a key, and a token is valid only for its key, job and epoch, until it expires', async () => {
  const wanted = { jobId: 'j', epoch: 1, now: 9_999 };
  const other = new JobTokens(Buffer.from('another key'));
  for (let byte = 0; byte < 256; byte += 1) {
    const tokens = new JobTokens(new Uint8Array(32).fill(7).fill(byte, 0, 16));
    const token = tokens.mint({ jobId: 'j', epoch: 1, orgId: 'o', exp: 10 });
    const flaws = [{}, { now: 10_000 }, { jobId: 'k' }, { epoch: 2 }].map((over) =>
      tokens.verify(token, { ...wanted, ...over }),
    );
    expect(await Promise.all(flaws)).toEqual([
      undefined,
      'the token has expired',
      'the token is for another job',
      'the token is for another epoch',
    ]);
    expect(await other.verify(token, wanted)).toBe('the token is not valid');
    const unsigned = `${Buffer.from('{"alg":"none"}').toString('base64url')}.${token.split('.')[1]}.`;
    for (const bad of ['', unsigned, `${token}.`])
      expect(await tokens.verify(bad, wanted)).toBe('the token is not valid');
  }
});

test('jose and the blocking method sign the same bytes', async () => {
  const tokens = new JobTokens(Buffer.alloc(32, 7));
  const claims = { jobId: 'j', sessionId: 's', epoch: 1, orgId: 'ö', exp: 10 };
  const token = await tokens.sign(claims);
  expect(token).toBe(tokens.mint(claims));
});

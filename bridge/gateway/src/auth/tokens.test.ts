import { expect, test } from 'vitest';
import { JobTokens } from './tokens.js';

test('any bytes work as a key, and a token is valid only for its key, job and epoch, until it expires', () => {
  const wanted = { jobId: 'j', epoch: 1, now: 9_999 };
  const other = new JobTokens(Buffer.from('another key'));
  for (let byte = 0; byte < 256; byte += 1) {
    const tokens = new JobTokens(new Uint8Array(32).fill(7).fill(byte, 0, 16));
    const token = tokens.mint({ jobId: 'j', epoch: 1, orgId: 'o', exp: 10 });
    const flaws = [{}, { now: 10_000 }, { jobId: 'k' }, { epoch: 2 }].map((over) =>
      tokens.flaw(token, { ...wanted, ...over }),
    );
    expect(flaws).toEqual([
      undefined,
      'the token has expired',
      'the token is for another job',
      'the token is for another epoch',
    ]);
    expect(other.flaw(token, wanted)).toBe('the token is not valid');
    const unsigned = `${Buffer.from('{"alg":"none"}').toString('base64url')}.${token.split('.')[1]}.`;
    for (const bad of ['', unsigned, `${token}.`]) expect(tokens.flaw(bad, wanted)).toBe('the token is not valid');
  }
});

test('jose and the released blocking methods give the same bytes and the same verdicts', async () => {
  const tokens = new JobTokens(Buffer.alloc(32, 7));
  const claims = { jobId: 'j', sessionId: 's', epoch: 1, orgId: 'ö', exp: 10 };
  const token = await tokens.sign(claims);
  expect(token).toBe(tokens.mint(claims));
  const wanted = { jobId: 'j', epoch: 1, now: 9_999 };
  expect(await tokens.verify(token, wanted)).toBeUndefined();
  for (const over of [{ now: 10_000 }, { jobId: 'k' }, { epoch: 2 }]) {
    expect(await tokens.verify(token, { ...wanted, ...over })).toBe(tokens.flaw(token, { ...wanted, ...over }));
  }
  const unsigned = `${Buffer.from('{"alg":"none"}').toString('base64url')}.${token.split('.')[1]}.`;
  const foreign = await new JobTokens(Buffer.alloc(32, 8)).sign(claims);
  for (const bad of ['', unsigned, `${token}.`, foreign]) {
    expect(await tokens.verify(bad, wanted)).toBe('the token is not valid');
  }
});

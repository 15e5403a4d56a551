import { badLineSuite } from '@reelhost/fixtures/harness';
import { vi } from 'vitest';
import { readSmall, writeSmall } from './transfer.js';

const { testOnBadLine, time } = await badLineSuite();

vi.mock('../gateway/gateway-api.js', async (real) => ({
  ...(await real<object>()),
  sleep: (ms: number) => time.sleep(ms),
}));

testOnBadLine((origin) => {
  const url = async (): Promise<string> => origin;
  return { get: () => readSmall(url, undefined), put: (content) => writeSmall(url, content, undefined) };
});

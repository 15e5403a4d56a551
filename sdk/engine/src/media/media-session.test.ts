import { refusingPort } from '@reelhost/fixtures/harness';
import { expect, it } from 'vitest';
import { Engine } from '../engine.js';

it('refuses a command line in one string, without a gateway', async () => {
  const engine = new Engine({ gateway: `http://127.0.0.1:${await refusingPort()}`, token: 'unused' });
  await expect(engine.media((session) => session.ffmpeg('-i in.mov out.mp4'))).rejects.toThrow('takes an array');
});

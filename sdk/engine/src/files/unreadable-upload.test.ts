import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, it, onTestFinished, vi } from 'vitest';
import { StoreFailed } from '../errors.js';
import { StoreTries } from './store-tries.js';
import { upload } from './transfer.js';

it('gives the read error of its last try as the cause of a failed upload', async () => {
  const store = createServer((request) => request.resume()).listen(0, '127.0.0.1');
  const again = vi.spyOn(StoreTries.prototype, 'again').mockRejectedValue(new StoreFailed('no try is left'));
  onTestFinished(async () => {
    again.mockRestore();
    store.close().closeAllConnections();
    await once(store, 'close');
  });
  await once(store, 'listening');
  async function* open() {
    yield Buffer.from('a');
    throw Object.assign(new Error('i/o error'), { code: 'EIO' });
  }
  const sent = upload(async () => `http://127.0.0.1:${store.address().port}/`, { bytes: 2, open }, undefined);
  await expect(sent).rejects.toMatchObject({ code: 'store_failed', cause: { code: 'EIO' } });
});

import { expect, it, vi } from 'vitest';
import type { Workspace } from './box/box.js';
import { closing } from './compose.js';

it('close clears the workspace, and does not wait for an unavailable engine', async () => {
  const clear = vi.fn(async () => undefined);
  await closing(async () => ({ clear }) as unknown as Workspace).clear();
  expect(clear).toHaveBeenCalledOnce();
  await closing(() => new Promise(() => undefined), 10).clear();
  await expect(closing(() => Promise.reject(new Error('no engine'))).clear()).rejects.toThrow('no engine');
});

import { expect, it } from 'vitest';
import { listPages, publishAll } from './folder.js';

it.each(['../a', '/etc/a', 'a/../../b', 'a\\..\\b', '', 7])(
  'a runner cannot choose the local path %j',
  async (path) => {
    await expect(listPages(async () => ({ files: [{ path }] }))).rejects.toMatchObject({ code: 'file_differs' });
  },
);

it('a listing follows its pages, and ends if they repeat', async () => {
  const pages = await listPages(async (after) => ({ files: [{ path: `${after}a`, bytes: 1 }], more: after === '' }));
  expect(pages.map(({ path }) => path)).toEqual(['a', 'aa']);
  await expect(listPages(async () => ({ files: [{ path: 'a' }], more: true }))).rejects.toThrow('repeated');
});

it('after a change of runner no file of the first encode stays, and the playlist comes last', async () => {
  const arrived = new Map<unknown, string>();
  let job = 'first';
  await publishAll(
    {
      jobId: () => job,
      list: async () =>
        ['a.m3u8', 'b.ts', ...(job === 'first' ? ['c.ts', 'd.ts'] : [])].map((path) => ({ path, bytes: 1 })),
      remove: async (target) => void arrived.delete(target),
      publish: async (path, target) => {
        if (path === 'd.ts') {
          job = 'second';
          throw new Error('the second encode has no such file');
        }
        arrived.set(target, job);
        return { bytes: 1, sha256: '' };
      },
    },
    'out',
  );
  expect([...arrived].join(' ')).toBe('out/b.ts,second out/a.m3u8,second');
});

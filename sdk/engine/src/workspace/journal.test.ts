import { expect, it } from 'vitest';
import { fold } from './journal.js';

const write = (path: string, sha256: string) => ({ kind: 'write', path, sha256, blobKey: `${sha256}.bin` }) as const;
const drop = (path: string) => ({ kind: 'delete', path }) as const;

it('the last write of a path wins', () => {
  expect(fold([write('a', '1'), write('b', '2'), write('a', '3')])).toEqual({
    written: [
      { path: 'a', sha256: '3', blobKey: '3.bin' },
      { path: 'b', sha256: '2', blobKey: '2.bin' },
    ],
    deleted: [],
  });
});

it('a delete removes a path and everything beneath it, and nothing beside it', () => {
  const { written, deleted } = fold([write('src/a', '1'), write('src/b/c', '2'), write('src2', '3'), drop('src')]);
  expect(written.map(({ path }) => path)).toEqual(['src2']);
  expect(deleted).toEqual(['src']);
});

it('a path that was deleted and written again exists', () => {
  expect(fold([drop('a'), write('a', '1')])).toEqual({
    written: [{ path: 'a', sha256: '1', blobKey: '1.bin' }],
    deleted: [],
  });
});

/** The cost of the check in a large folder. Its rules are tested with real encodes, in watch-playlists.long.test.ts. */
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isPlaylist } from '@reelhost/daemon/fs/playlist-file';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SharedSegments } from './shared-segments.js';

vi.mock('@reelhost/daemon/fs/playlist-file', { spy: true });

const VIDEOS = 60;
const playlistOf = (segment) => `#EXTM3U\n#EXT-X-TARGETDURATION:1\n#EXTINF:1,\n${segment}\n`;

it('reads a large folder once for many jobs, and knows what has been delivered or removed since', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  const dir = mkdtempSync(join(tmpdir(), 'rh-shared-'));
  onTestFinished(() => {
    vi.useRealTimers();
    rmSync(dir, { recursive: true });
  });
  const shared = new SharedSegments();
  const deliver = (video, segment) => {
    const finished = Object.entries({ [`${video}.m3u8`]: playlistOf(segment), [segment]: video }).map(
      ([name, text]) => {
        const beside = join(dir, `.reelhost-${name}`);
        writeFileSync(beside, text);
        return { beside, to: join(dir, name), replaces: true, isSegment: name === segment, bytes: text.length };
      },
    );
    return shared.protect({ results: [], outFolder: dir }, finished, async (files) => {
      for (const { beside, to } of files) renameSync(beside, to);
      return files.map(({ to }) => ({ path: to }));
    });
  };
  for (let at = 0; at < 1_000; at += 1) writeFileSync(join(dir, `other${at}.ts`), '');
  for (let at = 0; at < VIDEOS; at += 1) {
    writeFileSync(join(dir, `clip${at}.m3u8`), playlistOf(`clip${at}0.ts`));
    writeFileSync(join(dir, `clip${at}0.ts`), 'old');
  }
  for (let at = 0; at < VIDEOS; at += 1) await deliver(`clip${at}`, `clip${at}0.ts`);
  // Each job opens its own two files, and the playlists of up to nine videos with neighbouring numbers.
  expect(isPlaylist.mock.calls.length).toBeGreaterThan(VIDEOS);
  expect(isPlaylist.mock.calls.length).toBeLessThanOrEqual(VIDEOS * 12);
  await deliver('part1', 'part10.ts');
  await expect(deliver('part', 'part10.ts')).rejects.toMatchObject({ code: 'output_exists' });
  rmSync(join(dir, 'part1.m3u8'));
  expect(await deliver('part', 'part10.ts')).toHaveLength(2);
});

import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { WorkFolder } from './work-folder.js';

/** The stored format, with a chunk that was encoded twice, a truncated one, a stale one and a torn line. */
const RECORD = `
{"plan":{"chunks":[]},"stamp":"s"}
{"chunk":{"index":0,"host":"local","file":"a.mp4","log":"","header":"h"},"stamp":"s","bytes":9}
{"chunk":{"index":0,"host":"local","file":"a.mp4","log":"","header":"h"},"stamp":"s","bytes":3}
{"chunk":{"index":1,"host":"local","file":"b.mp4","log":"","header":"h"},"stamp":"s","bytes":9}
{"chunk":{"index":2,"host":"local","file":"c.mp4","log":"","header":"h"},"stamp":"old","bytes":3}
{"audio":{"file":"d.mp4","log":""},"stamp":"s","bytes":3}
{"chunk":{"index":3,"host":"local","file":"e.mp4"`;

it('keeps intact and unrecorded files, and removes damaged and stale ones', async ({ onTestFinished }) => {
  const dir = mkdtempSync(join(tmpdir(), 'work-folder-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, 'finished.jsonl'), RECORD);
  for (const name of 'abcde') writeFileSync(join(dir, `${name}.mp4`), '123');
  const { found } = await WorkFolder.open(dir, 's');
  expect(found).toMatchObject([{ plan: { chunks: [] } }, { chunk: { index: 0 } }, { audio: { file: 'd.mp4' } }]);
  expect(readdirSync(dir).sort()).toEqual(['a.mp4', 'd.mp4', 'e.mp4', 'finished.jsonl']);
});

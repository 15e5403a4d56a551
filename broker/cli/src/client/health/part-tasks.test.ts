import { expect, test } from 'vitest';
import type { UpPartStatus } from '../state-dir/status-file.js';
import { possibleServers } from './part-tasks.js';

const PARTS = [
  { name: 'broker' },
  { name: 'executor ffmpeg', executor: 'ffmpeg' },
  { name: 'executor model', executor: 'model' },
  { name: 'task resize', executor: 'task:resize' },
] as UpPartStatus[];

test.each([
  ['embed', ['model']],
  ['resize', ['task:resize']],
  ['reelbolt.video.compile.v1', ['ffmpeg', 'model']],
])('a job of %s can only be waiting for %j', (task, executors) => {
  expect(possibleServers(PARTS, task).map(({ executor }) => executor)).toEqual(executors);
});

/** The record of outputs that a release has written. fixtures/releases/sender-files.ts has its values. */
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { EarlierOutputs, withoutDelivered } from './earlier-outputs.js';

const RECORDED = join(import.meta.dirname, '../../../../../fixtures/releases/recorded/c79d0480/sender');

test.each([
  ['knows its output', 'render', 'frame', 1_700_000_000, 0, 0],
  ['leaves a changed file to the user', 'render', 'frame', 1_700_000_001, 1, 1],
  ['does not count for another task', 'encode', 'frame', 1_700_000_000, 1, 1],
  ['does not count for another out', 'render', 'frame-', 1_700_000_000, 1, 0],
])('the record of 0.7.0 %s', async (_, task, out, seconds, inputs, undelivered) => {
  const folder = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'earlier-')));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  fs.copyFileSync(join(RECORDED, '.reelhost-outputs'), join(folder, '.reelhost-outputs'));
  const real = join(folder, 'frame-1.png');
  fs.writeFileSync(real, 'pixels');
  fs.utimesSync(real, seconds, seconds);
  const stats = fs.statSync(real, { bigint: true });
  const earlier = new EarlierOutputs({ task, out: join(folder, out) });
  // A backup counts as the file that it was.
  for (const entries of [
    [{ real, stats }],
    [{ real: `${real}.~1~`, stats }],
    [{ real: real.replace(/[^/]+$/, '.$&.~1~'), stats }],
  ]) {
    expect(await earlier.without(entries, new Set([folder]))).toHaveLength(inputs);
    expect(await withoutDelivered(task, entries, [join(folder, '.reelhost-outputs')])).toHaveLength(undelivered);
  }
});

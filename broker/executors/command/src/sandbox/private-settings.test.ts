import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { requires } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';
import { privateEntriesIn } from './private-settings.js';

test.runIf(requires('linux'))('overlooks no private file whose path is not UTF-8, and accepts a public one', () => {
  const etc = mkdtempSync(`${tmpdir()}/etc-`);
  onTestFinished(() => rmSync(etc, { recursive: true }));
  const [folder, file] = ['cl\xe9s', 'cl\xe9s/a'].map((name) => Buffer.from(`${etc}/${name}`, 'latin1'));
  mkdirSync(folder);
  chmodSync(folder, 0o755);
  writeFileSync(file, '');
  chmodSync(file, 0o644);
  writeFileSync(`${etc}/clé`, '', { mode: 0o600 });
  expect(privateEntriesIn(etc).map(({ real }) => real)).toEqual([`${etc}/clé`]);
  chmodSync(file, 0o600);
  expect(() => privateEntriesIn(etc)).toThrow('is not UTF-8');
});

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { dir } from '../../tests/host.js';
import * as terminal from '../terminal/terminal.js';
import { Backlog } from './jobs/backlog.js';
import { Reporter } from './reporter.js';
import { statFile } from './scan/folder.js';

it.each([
  ['terminal', '--retry'],
  ['up', 'touch'],
])('a watch that reports to %s advises %s for a failed file', async (listener, advice) => {
  const lines = [];
  vi.spyOn(terminal, 'print').mockImplementation((line) => lines.push(line));
  const folder = join(dir, 'in');
  mkdirSync(folder);
  writeFileSync(join(folder, 'a.mov'), 'x');
  const options = { attached: listener === 'up', stateDir: join(dir, 'state') };
  const setup = { folder, out: join(dir, 'out'), feed: { key: 'audio' }, options, reporter: new Reporter(listener) };
  const first = new Backlog(setup, () => undefined);
  first.record(first.attemptAt(statFile(folder, 'a.mov')), 'job', { state: 'cancelled', error: {} });
  setup.reporter.report({ event: 'idle', ...first.tally });
  await new Backlog(setup, () => undefined).next(new Set(), 0);
  expect(lines.join().match(/--retry|touch/g)).toEqual([advice, advice]);
});

it.each([
  ['skipped', 'it is a folder; add --subfolders', 'add subfolders = true'],
  ['failed', 'a.mp4 is incomplete; --allow-damaged encodes what is readable', '; allow_damaged = true encodes'],
  ['failed', 'the disk is full (--chunk off needs half the space)', '(chunk = "off" needs'],
])('a [[watch]] names the key for a %s file, and any other watch the flag: %s', (event, reason, advice) => {
  const lines = [];
  vi.spyOn(terminal, 'print').mockImplementation((line) => lines.push(line));
  for (const listener of ['up', 'terminal']) new Reporter(listener).report({ event, file: 'a', job: 'j', reason });
  expect(lines).toEqual([expect.stringContaining(advice), expect.stringContaining(reason)]);
});

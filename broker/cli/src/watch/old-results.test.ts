/** A program that reads a watch's events brings the next file as soon as the last one is reported. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { dir } from '../../tests/host.js';
import { Backlog } from './backlog.js';
import { lookAt } from './folder.js';

const DONE = { state: 'completed', result: null, resultJson: 'null' };
const FAILED = { state: 'discarded', error: { type: 'command_failed', message: 'exit 1', retryable: false } };

describe.each([
  ['a task', 'done', 't', DONE],
  ['a task', 'failed', 't', FAILED],
  ['an encode', 'done', undefined, DONE],
  ['an encode', 'failed', undefined, FAILED],
])('a file that arrives when %s is reported as %s', (_, expected, task, outcome) => {
  it.each([
    ['needs no backup if it is a save of the earlier one', false],
    ['needs a backup if the earlier one has gone during its job', true],
  ])('%s', async (_, hasGone) => {
    const [folder, out] = [join(dir, 'in'), join(dir, 'out')];
    const bring = (text) => {
      writeFileSync(join(dir, 'draft'), text);
      renameSync(join(dir, 'draft'), join(folder, 'a.wav'));
    };
    const events = [];
    const tell = ({ event }) => {
      events.push(event);
      bring('the next one');
    };
    for (const path of [folder, out]) mkdirSync(path);
    bring('first');
    const options = { task, settle: 0, stateDir: join(dir, 'state') };
    const feed = { key: 't', overwrites: task !== undefined };
    const backlog = new Backlog({ folder, out, feed, options, voice: { isNews: () => false, tell } }, () => undefined);
    await backlog.next(new Set(), 0);
    const attempt = backlog.attemptAt(lookAt(folder, 'a.wav'));
    if (hasGone) rmSync(join(folder, 'a.wav'));
    backlog.record(attempt, 'job', outcome);
    await backlog.next(new Set(), 0);
    expect([events, backlog.oldResults.needBackup('a.wav')]).toEqual([[expected], hasGone]);
  });
});

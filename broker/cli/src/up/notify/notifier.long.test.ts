/** Which ends `[notify]` announces, across restarts of a real host. Notices keep their order, so a later one bounds a wait. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { expect } from 'vitest';
import { eventually, type Owner, test } from '../../../tests/owner.js';

function notifyTable(owner: Owner): string {
  const command = ['sh', '-c', `echo "$1 $2" >> ${owner.dir}/notices`, 'sh', '{id}', '{state}'];
  return `[notify]\ncommand = ${JSON.stringify(command)}\nburst = 20\n`;
}

/** Runs one more job, and returns the notices before its own. */
async function noticesSoFar(owner: Owner): Promise<string[]> {
  const id = await owner.ok('submit', '--no-outputs', '--', 'true');
  const notices = await eventually(() => {
    const lines = readFileSync(join(owner.dir, 'notices'), 'utf8').trim().split('\n');
    expect(lines.at(-1)).toBe(`${id} done`);
    return lines;
  });
  owner.remove('notices');
  return notices.slice(0, -1);
}

test('the next start announces a job that was lost with a killed up, once', async ({ owner }) => {
  const up = await owner.up(notifyTable(owner));
  expect(await noticesSoFar(owner)).toEqual([]);
  const lost = await owner.ok('submit', '--no-outputs', '--', 'sh', '-c', 'echo ran >> runs; exec sleep 600');
  await eventually(() => expect(owner.runs()).toEqual(['ran']));
  up.child.kill('SIGKILL');
  await up.ended;
  await eventually(async () => expect(await owner.job(lost)).toMatchObject({ state: 'failed' }));
  await owner.up();
  expect(await noticesSoFar(owner)).toEqual([`${lost} failed`]);
  await owner.ok('stop', '--wait');
  await owner.up();
  expect(await noticesSoFar(owner)).toEqual([]);
});

test('jobs that ended without the table are never announced', async ({ owner }) => {
  await owner.up('');
  for (const command of ['restart', 'reload']) {
    await owner.ok('submit', '--wait', '--no-outputs', '--', 'true');
    owner.configure(notifyTable(owner));
    if (command === 'reload') await owner.ok('reload');
    else {
      await owner.ok('stop', '--wait');
      await owner.up();
    }
    expect(await noticesSoFar(owner)).toEqual([]);
    owner.configure('');
    await owner.ok('reload');
  }
});

test('skipped jobs are not announced, however many they are', async ({ owner }) => {
  await owner.up(notifyTable(owner));
  const first = await owner.ok('submit', '--no-outputs', '--', 'true');
  await owner.ended(first);
  expect(await noticesSoFar(owner)).toEqual([`${first} done`]);
  owner.write('values', 'x\n'.repeat(50));
  await owner.ok('submit', '--wait', '--after', first, '--run-if', 'failure', '--batch', 'values', '--', 'echo', '{}');
  expect(await noticesSoFar(owner)).toEqual([]);
});

test.runIf(requires('system-ffmpeg'))('a dry run is not announced', async ({ owner }) => {
  await owner.up(`${notifyTable(owner)}[[executor]]\nname = "ffmpeg"\n`);
  execFileSync('ffmpeg', ['-v', 'error', '-f', 'lavfi', '-i', 'testsrc=d=0.2:s=64x64', join(owner.dir, 'in.mp4')]);
  await owner.ok('run', '--preset', 'web-1080p', '--dry-run', 'in.mp4');
  expect(await noticesSoFar(owner)).toEqual([]);
});

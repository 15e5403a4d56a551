import { existsSync, mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, expect, it } from 'vitest';
import { noteWorkFolder, sweepWorkFolders, workFolderName } from './local-run.js';

const scope = new Scope();
afterEach(() => scope.close());

it.runIf(requires('linux')).each([
  ['stays while its executor runs', {}, true],
  ['goes when its executor has ended', { mark: 'of an earlier process' }, false],
  ['goes also if an earlier release noted it', { mark: 'of an earlier process', pidNamespace: undefined }, false],
  ['stays if its executor is in another PID namespace', { mark: 'of a container', pidNamespace: '1' }, true],
  ['goes after a reboot, whatever the namespace', { pidNamespace: '1', boot: 'an earlier one' }, false],
])('the work folder of a job %s', async (_name, change, stays) => {
  const stateDir = await scope.tempDir();
  const folder = join(stateDir, workFolderName('job'));
  noteWorkFolder(stateDir, 'job', folder);
  mkdirSync(folder);
  const note = join(stateDir, 'work/job');
  writeFileSync(note, JSON.stringify({ ...JSON.parse(readFileSync(note, 'utf8')), ...change }));
  await sweepWorkFolders(stateDir);
  expect([existsSync(folder), existsSync(note)]).toEqual([stays, stays]);
});

it('removes a work folder whose disk was missing at the end of its job, and forgets one whose disk stays missing', async () => {
  const stateDir = await scope.tempDir();
  const folderOf = (job) => join(stateDir, job, workFolderName(job));
  for (const job of ['returns', 'retired']) noteWorkFolder(stateDir, job, folderOf(job))();
  await sweepWorkFolders(stateDir);
  mkdirSync(folderOf('returns'), { recursive: true });
  utimesSync(join(stateDir, 'work/retired'), 0, 0);
  await sweepWorkFolders(stateDir);
  expect(readdirSync(join(stateDir, 'returns'))).toEqual([]);
  expect(readdirSync(join(stateDir, 'work'))).toEqual([]);
});

it('leaves the temporary files of other executors alone, whatever their pid, unless they are old', async () => {
  const stateDir = await scope.tempDir();
  mkdirSync(join(stateDir, 'work'));
  const names = [`job.${process.pid}`, 'other.99999999'];
  for (const name of [...names, 'old.1']) writeFileSync(join(stateDir, 'work', name), '');
  utimesSync(join(stateDir, 'work/old.1'), 0, 0);
  noteWorkFolder(stateDir, 'job', join(stateDir, workFolderName('job')));
  await sweepWorkFolders(stateDir);
  expect(readdirSync(join(stateDir, 'work')).sort()).toEqual(['job', ...names]);
});

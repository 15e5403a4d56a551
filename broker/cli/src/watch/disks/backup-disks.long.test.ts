/** The backups of a watched task on a disk that fails, and on a mount of rclone. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { copyBeforeJob } from '@reelhost/daemon/kept/task-copies';
import { WatchedJob } from '@reelhost/daemon/tasks/watched-job';
import { FaultyDisk, keptTexts, requires, Scope, until } from '@reelhost/fixtures/harness';
import { afterEach, describe, expect, test } from 'vitest';
import { OldResults } from '../results/old-results.js';
import { statFile } from '../scan/folder.js';

const scope = new Scope();
afterEach(() => scope.close());

function writeResult(folder: string) {
  mkdirSync(`${folder}/done/a`, { recursive: true });
  writeFileSync(`${folder}/done/a/page`, 'old');
}

async function backUpResults(disk: string) {
  // The state directory has no room, so the copies go straight to this disk.
  const reserveBytes = Number.MAX_SAFE_INTEGER;
  const out = { folder: `${disk}/done`, name: 'a', others: [] };
  const order = { out, known: { results: [] }, hasLeft: true, keepsNothing: false, reserveBytes };
  await copyBeforeJob(new WatchedJob(await scope.tempDir(), 'job'), order);
}

const COPIES = { 'lasting/a/page.~1~': 'old' };

describe.runIf(requires('faulty-disk'))("a folder's backup", { timeout: 60_000 }, () => {
  test('is complete or fails, whichever stat call on the results fails', async () => {
    const disk = await FaultyDisk.mount(scope);
    const injections = await disk.failEach({ call: 'getattr', path: /^done(?:$|\/a)/ }, async () => {
      writeResult(disk.backing);
      await backUpResults(disk.dir).then(
        () => expect(keptTexts(`${disk.backing}/done`)).toEqual(COPIES),
        (error) => expect(error.code).toBe('EIO'),
      );
      rmSync(`${disk.backing}/done`, { recursive: true });
    });
    expect(injections).toBeGreaterThan(1);
  });

  test('is required for a replaced recording although the disk fails after the listing', async () => {
    const disk = await FaultyDisk.mount(scope);
    writeFileSync(`${disk.backing}/a.mp4`, 'new');
    const gone = [];
    const memory = {
      unsortedNames: () => ['a.mp4'],
      of: () => ({ state: 'done', birth: 'old', identity: 'old' }),
      hasGone: (name) => gone.includes(name),
      move: (names) => gone.push(...names.gone),
    };
    const results = new OldResults({ folder: disk.dir, options: {} }, memory, undefined, () => 'new');
    const listing = [statFile(disk.dir, 'a.mp4')];
    await disk.fail({ call: 'any', lasting: true });
    results.noteListing(listing, []);
    expect(results.needBackup('a.mp4')).toBe(true);
  });

  test('fails and leaves no file if the copy cannot be written', async () => {
    const disk = await FaultyDisk.mount(scope);
    writeResult(disk.backing);
    await disk.fail({ call: 'write', lasting: true });
    await expect(backUpResults(disk.dir)).rejects.toMatchObject({ code: 'EIO' });
    const entries = readdirSync(`${disk.backing}/done`, { recursive: true, withFileTypes: true });
    const files = entries.filter((entry) => entry.isFile() && entry.name !== '.gitignore');
    expect(files.map(({ name }) => name)).toEqual(['page']);
  });

  test.runIf(requires('program:rclone'))('is made once on a mount of rclone', async () => {
    const [remote, mount, cache] = [await scope.tempDir(), await scope.tempDir(), await scope.tempDir()];
    writeResult(remote);
    const flags = ['--config=', '--vfs-cache-mode=writes', `--cache-dir=${cache}`];
    const rclone = spawn('rclone', ['mount', remote, mount, ...flags], { stdio: 'ignore' });
    const exited = once(rclone, 'exit');
    scope.defer('rclone', async () => {
      rclone.kill('SIGKILL');
      await exited;
      execFileSync('umount', ['--lazy', mount]);
    });
    await until(() => existsSync(`${mount}/done`));

    await backUpResults(mount);
    expect(keptTexts(`${mount}/done`)).toEqual(COPIES);
    // rclone uploads a file some seconds after it is closed, and so after it has got its name.
    await until(() => Object.values(keptTexts(`${remote}/done`)).join() === 'old');
  });
});

/** The command executor beside a FUSE mount that never answers. The mount exists only in the executor's namespace. */
import { existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { BrokerHome, requires, requiresThat, Scope, spawnReelhost } from '@reelhost/fixtures/harness';
import { BrokerClient } from '@reelhost/sdk';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';

/** Nobody reads the device. Its last close, when the executor ends, aborts all requests. */
const MOUNT =
  'exec 9<>/dev/fuse && mount -i -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0 hung "$0" && exec "$@"';
/** More than Node has threads for file system calls. */
const HUNG_JOBS = 5;
const hasFuse = requiresThat('fuse', existsSync('/dev/fuse') ? undefined : 'provide /dev/fuse');

describe.runIf(hasFuse && requires('root', 'mount'))('a hung mount', { timeout: 120_000 }, () => {
  const scope = new Scope();
  let home: BrokerHome;
  let client: BrokerClient;
  beforeAll(async () => {
    home = scope.use(new BrokerHome());
    await home.start();
    client = scope.use(await BrokerClient.connect({ socketPath: home.socket, onEvent: () => undefined }));
  });
  afterAll(() => scope.close());

  test.each([
    ['an argument', [], (hung) => ({ args: { file: `${hung}/a` } })],
    ['an output', ['--outputs=["{file}"]'], () => ({ args: { file: 'link/a' } })],
    ['the working directory', [], (hung) => ({ cwd: `${hung}/a` })],
  ])('in %s holds up only its own job, which can be cancelled', async (task, flags, place) => {
    const cwd = await scope.tempDir('fuse');
    const hung = join(cwd, 'hung');
    mkdirSync(hung);
    symlinkSync(hung, join(cwd, 'link'));
    const name = task.replaceAll(' ', '-');
    const argv = ['executor', 'command', '--socket', home.socket, '--task', name, '--concurrency=9', ...flags];
    spawnReelhost(scope, [...argv, '--', 'echo', '{file}'], {
      prefix: ['unshare', '--mount', 'sh', '-c', MOUNT, hung],
    });
    const submit = (more = {}) => client.enqueue({ task: name, args: { file: 'a' }, cwd, timeoutMs: 600_000, ...more });

    const stuck = await Promise.all(Array.from({ length: HUNG_JOBS }, () => submit(place(hung))));
    for (let round = 0; round < 3; round++) expect((await (await submit()).outcome).result.stdout).toBe('a\n');
    for (const job of stuck) expect((await client.status(job.jobId)).state).toBe('executing');
    const ends = await Promise.all(stuck.map((job) => job.cancel({ waitMs: 20_000 })));
    expect(ends.map(({ stopped }) => stopped)).not.toContain(false);
  });
});

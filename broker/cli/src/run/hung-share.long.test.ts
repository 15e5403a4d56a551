/** Encodes beside a FUSE mount whose daemon is stopped, as a NAS that is off, or which is then unmounted. */
import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { isProcessAlive } from '@reelhost/daemon/platform/processes';
import { FaultyDisk, requires, Scope, spawnReelhost, TestFleet, until } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ChunkHost, LONG_WAIT, SELDOM } from '../../tests/chunk-host.js';

const REELHOST = join(import.meta.dirname, '../../bin/reelhost.js');
/** More than Node has threads for file system calls. */
const MANY = [1, 2, 3, 4, 5];
/** Longer than a cleanup waits for a silent disk. */
const SPIN_UP_MS = 4_000;
const ENDLESS = '-re -f lavfi -i testsrc2=size=32x32:rate=2 -c:v mpeg4 -flush_packets 1';

describe.runIf(requires('faulty-disk', 'system-ffmpeg', 'bubblewrap'))('a hung share', { timeout: 400_000 }, () => {
  let scope: Scope;
  let host: ChunkHost;
  let disk: FaultyDisk;
  beforeEach(async () => {
    scope = new Scope();
    disk = await FaultyDisk.mount(scope);
    host = scope.use(new ChunkHost('[[executor]]\nname = "ffmpeg"\nargs = ["--concurrency", "9"]\n'));
    symlinkSync(disk.dir, host.path('nas'));
    host.makeVideo('in.mp4', 3);
    copyFileSync(host.path('in.mp4'), join(disk.backing, 'in.mp4'));
  }, LONG_WAIT.timeoutMs);
  afterEach(() => {
    disk.thaw();
    return scope.close();
  }, LONG_WAIT.timeoutMs);

  const ok = async (line) => {
    const { code, out } = await host.reelhost(line);
    expect(code).toBe(0);
    return out;
  };
  const executor = () =>
    JSON.parse(readFileSync(host.path('h/state/up.status.json'), 'utf8')).parts.find(({ name }) =>
      name.includes('ffmpeg'),
    ).pid;
  const onShare = (folder = '.') => readdirSync(join(disk.backing, folder), { recursive: true }).map(String);
  const cancel = async (id) => expect(JSON.parse(await ok(`cancel --json ${id}`)).stopped).toBe(true);
  const encodeLocally = async () => {
    rmSync(host.path('out/local.mp4'), { force: true });
    await ok(`run -- -i in.mp4 -metadata comment=${disk.dir}/a out/local.mp4`);
    expect(await host.differences('in.mp4', 'out/local.mp4')).toEqual([]);
  };

  it('lets running encodes be cancelled, and removes their files when it is back', async () => {
    const ids = [];
    for (const n of MANY) ids.push(await ok(`run --detach -- ${ENDLESS} nas/${n}.avi`));
    await until(() => onShare().filter((name) => name.endsWith('.avi')).length === MANY.length, LONG_WAIT);
    const pid = executor();
    disk.freeze();
    // This outlasts the interval of the other jobs' disk checks.
    await cancel(ids.pop());
    await encodeLocally();
    await Promise.all(ids.map(cancel));
    await encodeLocally();
    disk.thaw();
    await until(() => encodeLocally().then(() => onShare().length === 1), SELDOM);
    expect(executor()).toBe(pid);
  });

  it("does not hold up local encodes while a watch's encode reads from it", async () => {
    await ok('run -- -version');
    const watch = host.reelhost(
      'watch nas --once --settle 1s --out out -- -re -stream_loop 4 -i {in} -c:v mpeg4 {out}.avi',
    );
    const hasBegun = () =>
      readdirSync(host.path('out'), { recursive: true }).some((name) => `${name}`.endsWith('.avi'));
    await until(hasBegun, LONG_WAIT);
    const pid = executor();
    disk.freeze();
    await encodeLocally();
    disk.thaw();
    expect((await watch).code).toBe(0);
    expect(executor()).toBe(pid);
  });

  it('lets a running encode of local files end, although it was typed in a folder of the share', async () => {
    const line = `run --detach -- -re -stream_loop 1 -i ${host.path('in.mp4')} -c:v mpeg4 ${host.path('out/a.avi')}`;
    const options = { cwd: disk.dir, env: host.env };
    const { stdout: id } = await promisify(execFile)(process.execPath, [REELHOST, ...line.split(' ')], options);
    await until(() => `${readdirSync(host.path('out'), { recursive: true })}`.includes('a.avi'), LONG_WAIT);
    disk.freeze();
    await ok(`wait ${id.trim()}`);
    expect(readdirSync(host.path('out'))).toEqual(['a.avi']);
  });

  it('lets a chunked encode be cancelled, and its expired chunks block no other work', async () => {
    const id = await startChunks('run --detach --chunk 1s -- -i in.mp4 -c:v libx264 nas/c.mp4');
    const pid = executor();
    disk.freeze();
    const { out, err } = await host.reelhost(`cancel --json ${id}`);
    expect(JSON.parse(out).stopped).toBe(true);
    expect(err).toContain('cancel it again when their disk answers');
    rmSync(host.path(`h/state/orders/${id}.json`));
    await encodeLocally();
    disk.thaw();
    await until(() => encodeLocally().then(() => onShare().length === 1), SELDOM);
    expect(executor()).toBe(pid);
  });

  it("does not keep the host from stopping, and a stopped executor's folders block no other work", async () => {
    const id = await startChunks('run --detach --chunk 1s -- -i nas/in.mp4 -c:v libx264 nas/c.mp4');
    const pid = executor();
    disk.freeze();
    await ok('stop --now --wait');
    expect(isProcessAlive(pid)).toBe(false);
    host.holdFrom(50);
    await encodeLocally();
    disk.thaw();
    await ok(`wait ${id}`);
    expect(await host.differences('in.mp4', 'nas/c.mp4')).toEqual([]);
    expect(onShare().sort()).toEqual(['c.mp4', 'in.mp4']);
  });

  it('removes the chunks of a cancelled job that was waiting, however long their disk takes to spin up', async () => {
    const id = await startChunks('run --detach --chunk 1s -- -i in.mp4 -c:v libx264 nas/c.mp4');
    await ok('pause');
    await ok('stop --now --wait');
    await ok('submit -- true');
    disk.freeze();
    const cancelled = cancel(id);
    await until(async () => (await host.reelhost(`jobs ${id}`)).out.includes('cancelled'), SELDOM);
    await sleep(SPIN_UP_MS);
    disk.thaw();
    await cancelled;
    expect(onShare().filter((name) => name.includes('chunks'))).toEqual([]);
  });

  it.each(['this host', 'a fleet'])(
    "leaves the mount point empty if it is unmounted during a watch's encode on %s",
    async (where) => {
      mkdirSync(host.path('inbox'));
      copyFileSync(host.path('in.mp4'), host.path('inbox/in.mp4'));
      const watch = (flags) =>
        host.reelhost(
          `watch inbox --once --settle 1s --out ${disk.dir}/done ${flags} -- -i {in} -c:v libx264 {out}.mp4`,
        );
      let ended: Promise<unknown>;
      if (where === 'this host') {
        holdChunks();
        ended = watch('--chunk 1s');
        await host.untilStarted(2);
        await disk.close();
        host.holdFrom(50);
      } else {
        const fleet = await TestFleet.start(scope, { flags: ['--state-dir', host.path('g')] });
        host.env['REELHOST_TOKEN'] = fleet.token;
        ended = watch(`--gateway ${fleet.url}`);
        await until(async () => (await host.reelhost('status')).out.includes('no runner'), SELDOM);
        await disk.close();
        spawnReelhost(scope, ['up', '--config', host.path('g/worker.toml')], { env: { REELHOST_HOME: fleet.dir } });
      }
      await ended;
      await host.reelhost('wait --all');
      expect(readdirSync(disk.dir)).toEqual([]);
      expect(await ok('jobs --json')).toContain('"output_folder"');
    },
  );

  function holdChunks() {
    host.keepLedger();
    writeFileSync(host.path('ledger'), '');
    host.holdFrom(1);
  }

  async function startChunks(line) {
    holdChunks();
    const id = await ok(line);
    await host.untilStarted(1);
    await host.untilStarted(2);
    // The hang must begin while all steps wait, and not between two calls of the executor.
    const record = onShare().find((name) => name.endsWith('finished.jsonl'));
    await until(() => readFileSync(join(disk.backing, record), 'utf8').includes('{"audio"'), LONG_WAIT);
    return id;
  }
});

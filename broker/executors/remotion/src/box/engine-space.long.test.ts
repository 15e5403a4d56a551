/** An engine of its own on a small disk, which fills up. */
import { execFileSync } from 'node:child_process';
import { rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Scope } from '@reelhost/fixtures/harness';
import Docker from 'dockerode';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { type BoxKit, describeWithEngine, openBoxKit, refusalOf, sh, testDocker, testImage } from './box.test-kit.js';
import { ManualSleep } from './manual-sleep.test-kit.js';

const SCRIPT = fileURLToPath(new URL('../../../../../.ci/engine', import.meta.url));
const MIB = 1024 ** 2;
const OFFERED = { container: 'docker' };
const WITHDRAWN = { container: 'none', containerReason: expect.stringMatching(/^less than 64 MiB are free/) };

describeWithEngine('an engine on a small disk', () => {
  const scope = new Scope();
  let disk: string;
  let engine: string;
  let image: string;

  beforeAll(async () => {
    const folder = join(await scope.tempDir('space'), 'e');
    disk = join(folder, 'data');
    execFileSync('mount', ['--mkdir', '-t', 'tmpfs', '-o', 'size=512m', 'tmpfs', disk]);
    scope.defer('engine', () => {
      execFileSync('umount', ['--lazy', disk]);
      execFileSync(SCRIPT, ['stop', folder]);
    });
    engine = execFileSync(SCRIPT, ['start', folder], { encoding: 'utf8' }).trim();
    image = await testImage(testDocker(engine));
  });
  afterEach(() => {
    vi.restoreAllMocks();
    freeDisk();
  });
  afterAll(() => scope.close());

  function freeDisk(): void {
    rmSync(join(disk, 'filler'), { force: true });
  }

  function fillDisk(freeBytes: number): void {
    const { bavail, bsize } = statfsSync(disk);
    execFileSync('fallocate', ['-l', String(bavail * bsize - freeBytes), join(disk, 'filler')]);
  }

  async function open(timer = new ManualSleep()): Promise<BoxKit> {
    const kit = await openBoxKit({ engine, image, reserveBytes: 64 * MIB, sleep: timer.sleep });
    onTestFinished(kit.close);
    return kit;
  }

  it('is not offered below the reserve, and is again once space is free', async () => {
    const timer = new ManualSleep();
    const kit = await open(timer);
    fillDisk(32 * MIB);
    await timer.advance();
    expect(kit.said).toMatchObject([OFFERED, WITHDRAWN]);
    freeDisk();
    await timer.advance();
    expect(kit.said).toMatchObject([OFFERED, WITHDRAWN, OFFERED]);
    expect(timer.delaysMs).toEqual([15_000, 15_000, 15_000]);
  });

  it('stays offered until its last session ends, also by the next executor', async () => {
    const timer = new ManualSleep();
    const kit = await open(timer);
    const session = kit.session();
    await kit.open(session);
    fillDisk(32 * MIB);
    await timer.advance();
    expect(kit.said).toMatchObject([OFFERED]);
    expect((await open()).said).toMatchObject([OFFERED]);
    rmSync(session.dir, { recursive: true });
    await expect
      .poll(() => timer.advance().then(() => kit.said), { timeout: 60_000 })
      .toMatchObject([OFFERED, WITHDRAWN]);
  });

  it.each([
    ['its folder cannot be measured', { DockerRootDir: '/nonexistent' }],
    ['it runs in a virtual machine', { OperatingSystem: 'Docker Desktop' }],
    ['it runs on another host', { Name: 'another-host' }],
  ])('stays offered if %s', async (_name, changes) => {
    const info = await testDocker(engine).info();
    vi.spyOn(Docker.prototype, 'info').mockResolvedValue({ ...info, ...changes });
    fillDisk(32 * MIB);
    expect((await open()).said).toMatchObject([OFFERED]);
  });

  it('reports a disk without a free byte as full, and recovers', async () => {
    const volumes = async () => (await testDocker(engine).listVolumes()).Volumes.map(({ Name }) => Name);
    const earlier = await volumes();
    const newVolumes = async () => (await volumes()).filter((name) => !earlier.includes(name));
    const kit = await open();
    // The probe's volume is removed in the background, which would free some space.
    await expect.poll(newVolumes, { timeout: 60_000 }).toEqual([]);
    const session = kit.session();
    fillDisk(0);
    expect(await refusalOf(kit.open(session))).toBe('disk_full');
    expect((await open()).said).toMatchObject([WITHDRAWN]);
    freeDisk();
    expect(await sh(await kit.open(session), 'ls package.json')).toMatchObject({ exitCode: 0 });
  });
});

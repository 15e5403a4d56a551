/** The workspace lies on disk, and no writer gets far beyond its quota. Each writer here would stop at 3 GiB by itself. */
import { beforeAll, expect, it } from 'vitest';
import { type BoxKit, describeWithEngine, openBoxKit, refusalOf, sh } from './box.test-kit.js';

const MIB = 1024 ** 2;
const QUOTA = 300 * MIB;
/** Writes 24 files of 128 MiB. `opened` may do something with each before it is written. */
const writer = (opened: string) => [
  'node',
  '-e',
  `const block = Buffer.alloc(8 << 20, 1);
  for (let n = 0; n < 24; n++) {
    fs.mkdirSync('d' + n);
    const name = 'd' + n + '/f', file = fs.openSync(name, 'w');
    ${opened};
    for (let at = 0; at < 16; at++) fs.writeSync(file, block);
  }
  setTimeout(() => {}, 30_000);`,
];

describeWithEngine('a workspace on disk', () => {
  let kit: BoxKit;
  beforeAll(async () => {
    kit = await openBoxKit({ workspaceBytes: QUOTA });
    return kit.close;
  });

  it('holds more than the memory of a command, temporary files included, which go with their command', async () => {
    const workspace = await kit.open();
    const script = 'dd if=/dev/zero of=kept bs=1M count=140 && dd if=/dev/zero of=$TMPDIR/clip bs=1M count=140';
    expect(await sh(workspace, script)).toMatchObject({ exitCode: 0 });
    expect(Math.floor((await workspace.usage()).diskUsedBytes / MIB)).toBe(140);
    expect(await refusalOf(sh(workspace, 'dd if=/dev/zero of=$TMPDIR/clip bs=1M count=400; sleep 30'))).toBe(
      'disk_full workspace',
    );
    expect(await sh(workspace, 'ls -A $TMPDIR')).toMatchObject({ exitCode: 0, stdout: '' });
    await workspace.clear();
  });

  it.each([
    ['many files', ''],
    ['files in folders that it has closed', `fs.chmodSync(name, 0); fs.chmodSync('d' + n, 0)`],
    ['files that it has deleted', 'fs.unlinkSync(name)'],
  ])('stops a command that writes %s, and truncates the excess', async (_name, opened) => {
    const workspace = await kit.open();
    await sh(workspace, 'head -c 150000000 /dev/zero > older; sleep 0.1');
    expect(await refusalOf(sh(workspace, '', { argv: writer(opened) }))).toBe('disk_full workspace');
    expect((await workspace.usage()).diskUsedBytes).toBeLessThan(QUOTA + MIB);
    expect(await workspace.look('older')).toEqual({ exists: true, bytes: 150_000_000 });
    await workspace.clear();
  });

  it('stops a command that creates too many entries, and runs no other until they are removed', async () => {
    const workspace = await kit.open();
    const links = `fs.mkdirSync('d'); fs.writeFileSync('f', '');
      for (let n = 0; n < 20_000; n++) fs.linkSync('f', 'd/' + n);
      setTimeout(() => {}, 30_000)`;
    expect(await refusalOf(sh(workspace, '', { argv: ['node', '-e', links], timeoutSec: 25 }))).toBe(
      'disk_full workspace',
    );
    expect(await refusalOf(sh(workspace, 'true'))).toBe('disk_full workspace');
    await expect(workspace.target('new/file')).rejects.toMatchObject({ code: 'ENOSPC' });
    await workspace.remove('d');
    expect(await sh(workspace, 'true')).toMatchObject({ exitCode: 0 });
  });

  it('counts a tree that is too deep to measure as too large', async () => {
    const workspace = await kit.open();
    const nest = `for (let n = 0; n < 1_500; n++) { fs.mkdirSync('d'); process.chdir('d'); }`;
    expect(await refusalOf(sh(workspace, '', { argv: ['node', '-e', nest] }))).toBe('disk_full workspace');
    expect(await workspace.remove('d')).toBe(true);
  });

  it("writes nothing into the reserve of the engine's disk", async () => {
    const full = await openBoxKit({ reserveBytes: 2 ** 52 });
    try {
      const workspace = await full.open();
      expect(await refusalOf(sh(workspace, 'true'))).toBe('disk_full host_reserve');
      const file = await (await workspace.target('a')).create();
      await expect(file.writev([Buffer.from('a')], 0)).rejects.toMatchObject({ code: 'ENOSPC' });
    } finally {
      await full.close();
    }
  });
});

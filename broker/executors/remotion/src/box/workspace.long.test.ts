import { createHash, randomBytes } from 'node:crypto';
import { beforeAll, expect, it } from 'vitest';
import type { Workspace } from './box.js';
import { type BoxKit, describeWithEngine, openBoxKit, refusalOf, sh } from './box.test-kit.js';

async function write(workspace: Workspace, path: string, content: Buffer | string): Promise<void> {
  const file = await (await workspace.target(path)).create();
  try {
    const bytes = Buffer.from(content);
    for (let done = 0; done < bytes.length; ) done += (await file.writev([bytes.subarray(done)], done)).bytesWritten;
    await file.finish();
  } finally {
    await file.close();
  }
}

async function read(workspace: Workspace, path: string): Promise<Buffer> {
  const file = await (await workspace.source(path)).open();
  const content = Buffer.alloc(file.bytes);
  for (let have = 0; have < content.length; ) {
    const { bytesRead } = await file.read(content, have, content.length - have, have);
    if (bytesRead === 0) break;
    have += bytesRead;
  }
  await file.close();
  return content;
}

describeWithEngine('the files of a workspace', () => {
  let kit: BoxKit;
  let workspace: Workspace;
  beforeAll(async () => {
    kit = await openBoxKit();
    workspace = await kit.open();
    return kit.close;
  });

  it('come back as they were written, whatever their size', async () => {
    for (const bytes of [0, 1, 4_096, 32_769, 9 * 1024 ** 2]) {
      const content = randomBytes(bytes);
      await write(workspace, 'in/deep/file', content);
      const digest = (data: Buffer): string => createHash('sha256').update(data).digest('hex');
      expect(digest(await read(workspace, 'in/deep/file'))).toBe(digest(content));
      expect(await workspace.look('in/deep/file')).toEqual({ exists: true, bytes });
    }
    expect(await workspace.remove('in')).toBe(true);
    expect(await workspace.remove('in')).toBe(false);
    expect(await workspace.look('in/deep/file')).toEqual({ exists: false, bytes: 0 });
  });

  it('get their name when they are complete', async () => {
    await write(workspace, 'note', 'old');
    const file = await (await workspace.target('note')).create();
    await file.writev([Buffer.from('new')], 0);
    expect((await read(workspace, 'note')).toString()).toBe('old');
    await file.close();
    expect((await read(workspace, 'note')).toString()).toBe('old');
    expect((await sh(workspace, 'ls -A')).stdout).not.toContain('.part-');
  });

  it('keep their old content, with an error, when the new one vanished', async () => {
    await write(workspace, 'note', 'old');
    const file = await (await workspace.target('note')).create();
    await file.writev([Buffer.from('new')], 0);
    await workspace.room(); // removes what was written and has no name
    await expect(file.finish()).rejects.toMatchObject({ code: 'changed' });
    expect((await read(workspace, 'note')).toString()).toBe('old');
  });

  it('are visible to commands, and files that commands write are visible to ops', async () => {
    await write(workspace, 'from-host', 'host');
    const { stdout } = await sh(workspace, 'cat from-host; echo box > from-box; mkdir -p folder/inner');
    expect(stdout).toBe('host');
    expect((await read(workspace, 'from-box')).toString()).toBe('box\n');
    expect(await workspace.list('folder', 1)).toEqual([{ path: 'folder/inner', kind: 'folder', bytes: 0 }]);
  });

  it('are never reached through a link or a special file', async () => {
    await sh(workspace, 'ln -s /etc out; ln -s /proc/self/environ secret; ln -s package.json near; mkfifo pipe');
    for (const path of ['out/passwd', 'out', 'secret', 'near', 'pipe', 'node_modules/library/os-release']) {
      expect(await refusalOf(workspace.source(path)), path).toBe('invalid_path');
      expect(await refusalOf(workspace.target(path)), path).toBe('invalid_path');
    }
    const kinds = Object.fromEntries((await workspace.list('.', 1)).map(({ path, kind }) => [path, kind]));
    expect(kinds).toMatchObject({ out: 'link', secret: 'link', pipe: 'other', 'package.json': 'file' });
    expect(await workspace.remove('out')).toBe(true);
  });

  it("include the image's packages, read-only, but nothing that a link of the project leads to", async () => {
    expect((await read(workspace, 'node_modules/colours/index.js')).toString()).toBe('red');
    expect(await workspace.list('node_modules', 9)).toContainEqual({
      path: 'node_modules/colours',
      kind: 'folder',
      bytes: 0,
    });
    const packages = '/opt/reelhost/node_modules';
    await sh(workspace, `ln -s ${packages}/colours node_modules/other; ln -s ${packages}/colours colours`);
    for (const path of ['node_modules/other/index.js', 'colours/index.js', 'node_modules/colours/outside'])
      expect(await refusalOf(workspace.source(path)), path).toBe('invalid_path');
    expect(await refusalOf(workspace.list('node_modules/colours/outside', 1))).toBe('invalid_path');
    for (const path of ['node_modules/colours/index.js', 'node_modules/colours/new/index.js']) {
      expect(await refusalOf(workspace.target(path)), path).toBe('invalid_path');
      expect(await refusalOf(workspace.remove(path)), path).toBe('invalid_path');
    }
  });

  it.each([
    '',
    '/etc/passwd',
    '../x',
    'a/../../x',
    'a\\b',
    'C:x',
    '.part-000000000000000000',
    '.reelhost-tmp/a',
    7,
    null,
  ])('reject the path %j', async (path) => {
    expect(await refusalOf(workspace.look(path))).toBe('invalid_path');
    expect(await refusalOf(workspace.remove(path))).toBe('invalid_path');
  });

  it('are refused with an error if the path has another kind of entry', async () => {
    await write(workspace, 'file', 'x');
    expect(await refusalOf(workspace.source('missing'))).toBe('not_found');
    expect(await refusalOf(workspace.source('node_modules'))).toBe('invalid_path');
    expect(await refusalOf(workspace.target('node_modules'))).toBe('invalid_path');
    expect(await refusalOf(workspace.target('file/inner'))).toBe('invalid_path');
    expect(await refusalOf(workspace.remove('.'))).toBe('invalid_path');
  });

  it('may be many, deep, or named with any bytes: they are listed within limits and removed', async () => {
    const hostile = `
      const { mkdirSync, writeFileSync } = require('node:fs');
      mkdirSync('tree');
      writeFileSync(Buffer.from([0x74, 0x72, 0x65, 0x65, 0x2f, 0xff, 0xfe]), '');
      process.chdir('tree');
      for (let n = 0; n < 1_000; n++) { mkdirSync('d'.repeat(200)); process.chdir('d'.repeat(200)); }`;
    expect(await sh(workspace, '', { argv: ['node', '-e', hostile] })).toMatchObject({ exitCode: 0, stderr: '' });
    expect((await workspace.list('tree', 100)).length).toBeGreaterThan(10);
    expect(await workspace.remove('tree')).toBe(true);
    expect((await workspace.look('tree')).exists).toBe(false);
  });

  it('stop at the size of the workspace, and can still be removed', async () => {
    const before = await workspace.usage();
    expect(before).toMatchObject({ openProcesses: 0 });
    const large = write(workspace, 'large', Buffer.alloc(40 * 1024 ** 2));
    await expect(large).rejects.toMatchObject({ code: 'ENOSPC' });
    expect((await workspace.usage()).diskUsedBytes).toBe(before.diskUsedBytes);
    expect(await refusalOf(sh(workspace, 'cat /dev/zero > full'))).toBe('disk_full workspace');
    expect((await workspace.room()).quotaBytes).toBe(0);
    expect(await workspace.remove('full')).toBe(true);
    expect((await workspace.room()).quotaBytes).toBeGreaterThan(20 * 1024 ** 2);
  });
});

describeWithEngine("Node's compile cache", () => {
  it('lasts from one command to the next, and no other session has it', async () => {
    const kit = await openBoxKit({ workspaceBytes: 1024 ** 3, workspaceFiles: 50_000 });
    try {
      const [one, other] = [await kit.open(), await kit.open()];
      await sh(one, 'mkdir -p "$NODE_COMPILE_CACHE" && echo compiled > "$NODE_COMPILE_CACHE/entry"');
      const look = 'cat "$NODE_COMPILE_CACHE/entry"';
      expect(await sh(one, look)).toMatchObject({ stdout: 'compiled\n' });
      expect(await sh(other, look)).toMatchObject({ exitCode: 1, stdout: '' });
    } finally {
      await kit.close();
    }
  });
});

/** The ops on a real workspace in a container: what only the two together can get wrong. */
import { createHash, randomBytes } from 'node:crypto';
import { Engine } from '@reelhost/containers/engine';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { BoxSession, Workspace } from './box/box.js';
import { type BoxKit, describeWithEngine, ENGINE, openBoxKit, sh, thingsOf } from './box/box.test-kit.js';
import { runInside } from './box/run-inside.js';
import { type Kit, openKit } from './workspace.test-kit.js';

describeWithEngine('ops in a real container engine', () => {
  let box: BoxKit;
  let kit: Kit;
  let session: BoxSession;
  let workspace: Workspace;
  beforeAll(async () => {
    box = await openBoxKit();
    session = box.session();
    workspace = await box.open(session);
    kit = await openKit(60, workspace);
  });
  afterAll(async () => {
    await kit.close();
    await box.close();
  });

  const sha256 = (content: string | Buffer): string => createHash('sha256').update(content).digest('hex');
  const journal = (count: number) =>
    Array.from({ length: count }, (_, at) => {
      const content = Buffer.from(`file ${at}`);
      kit.objects.set(String(at), content);
      return { path: `src/${at % 7}/${at}.ts`, sha256: sha256(content), url: kit.url(String(at)) };
    });

  it('hydrate downloads many files at once, and only the missing ones the next time', async () => {
    const manifest = journal(200);
    expect(await kit.op('hydrate', { manifest })).toEqual({ restored: 200, skipped: 0 });
    await kit.op('writeFile', { path: 'src/3/3.ts', content: 'changed' });
    await kit.op('deletePath', { path: 'src/4' });
    expect(await kit.op('hydrate', { manifest })).toEqual({ restored: 29, skipped: 171 });
    expect(await kit.op('readFile', { path: 'src/3/3.ts' })).toMatchObject({ content: 'file 3' });
  });

  it('a journal that does not fit ends as disk_full, and files can still be read and deleted', async () => {
    const content = randomBytes(3 << 20);
    kit.objects.set('large', content);
    const file = { sha256: sha256(content), url: kit.url('large') };
    const manifest = Array.from({ length: 12 }, (_, at) => ({ ...file, path: `public/${at}.bin` }));
    expect(await kit.refusal('hydrate', { manifest })).toBe('disk_full');
    expect(await kit.op('readFile', { path: 'src/3/3.ts' })).toMatchObject({ bytes: 6 });
    expect(await kit.op('deletePath', { path: 'public' })).toEqual({ deleted: true });
    expect(await kit.op('writeFile', { path: 'again', content: 'x' })).toMatchObject({ bytes: 1 });
  });

  it('every path that leads outside is refused in every op', async () => {
    const url = kit.url('0');
    for (const path of ['/etc/passwd', '../a', 'src/../../a', 'C:\\a', '~/a', 'file:///a', 'a\0b', '', '.part-1']) {
      const ops: [string, object][] = [
        ['writeFile', { path, content: '' }],
        ['readFile', { path }],
        ['listFiles', { path }],
        ['deletePath', { path }],
        ['stage', { url, path }],
        ['publish', { path, putUrl: url }],
      ];
      for (const [op, args] of ops) expect([path, op, await kit.refusal(op, args)]).toEqual([path, op, 'invalid_path']);
    }
    for (const op of ['deletePath', 'writeFile', 'readFile'])
      expect([op, await kit.refusal(op, { path: '.', content: '' })]).toEqual([op, 'invalid_path']);
  });

  it('the deepest file that has a path is listed', async () => {
    const path = `${'d/'.repeat(511)}f`;
    await kit.op('writeFile', { path, content: 'deep' });
    const { entries } = (await kit.op('listFiles', { path: 'd' })) as { entries: object[] };
    expect(entries.at(-1)).toEqual({ path, kind: 'file', bytes: 4 });
    expect(await kit.op('deletePath', { path: 'd' })).toEqual({ deleted: true });
  });

  it('an entry that the project made unreadable is not a host failure, and can be deleted', async () => {
    await kit.op('writeFile', { path: 'closed/a', content: 'a' });
    await kit.op('writeFile', { path: 'unreadable', content: 'a' });
    const close = 'fs.chmodSync("closed", 0o500); fs.chmodSync("unreadable", 0)';
    await sh(workspace, '', { argv: ['node', '-e', close] });
    const url = kit.url('0');
    const ops: [string, object][] = [
      ['writeFile', { path: 'closed/a', content: '' }],
      ['stage', { path: 'closed/a', url }],
      ['deletePath', { path: 'closed/a' }],
      ['readFile', { path: 'unreadable' }],
      ['publish', { path: 'unreadable', putUrl: url }],
    ];
    for (const [op, args] of ops) expect([op, await kit.refusal(op, args)]).toEqual([op, 'invalid_path']);
    for (const path of ['closed', 'unreadable'])
      expect(await kit.op('deletePath', { path })).toEqual({ deleted: true });
  });

  it('a partial file of a stopped op is not listed', async () => {
    const before = await kit.op('listFiles');
    const stopped = new AbortController();
    const seen = await box.boxes.open(session, stopped.signal);
    const file = await (await seen.target('begun')).create();
    await file.writev([Buffer.from('half')], 0);
    stopped.abort();
    await expect(file.close()).rejects.toMatchObject({ code: 'cancelled' });
    expect(await kit.op('listFiles')).toEqual(before);
  });

  it('hydrate does not read through a sparse file of a terabyte', async () => {
    // A command's files have a size limit, so the volume container makes it.
    const [volumeContainer] = await thingsOf(session, 'workspace');
    const Cmd = ['node', '-e', 'fs.writeFileSync("hole", ""); fs.truncateSync("hole", 2 ** 40)'];
    await runInside(new Engine(ENGINE.replace('unix://', '')), volumeContainer, { Cmd }, new AbortController().signal);
    expect(await workspace.look('hole')).toEqual({ exists: true, bytes: 2 ** 40 });
    const manifest = [{ path: 'hole', sha256: sha256('file 0'), url: kit.url('0') }];
    expect(await kit.op('hydrate', { manifest })).toEqual({ restored: 1, skipped: 0 });
  });

  it('a large file is unchanged after it is published and staged again', async () => {
    const content = randomBytes(9_000_001);
    kit.objects.set('in', content);
    const digest = { bytes: content.length, sha256: sha256(content) };
    expect(await kit.op('stage', { url: kit.url('in'), path: 'a.bin' })).toEqual(digest);
    expect(await kit.refusal('readFile', { path: 'a.bin' })).toBe('file_too_large');
    expect(await kit.op('publish', { path: 'a.bin', putUrl: kit.url('out') })).toEqual(digest);
    expect(kit.objects.get('out')?.equals(content)).toBe(true);
  });

  it('a program that is not there is an exit code, not an error', async () => {
    const ended = await kit.op('exec', { command: 'npx', args: ['remotion', 'compositions'], timeoutSec: 60 });
    expect(ended).toMatchObject({ exitCode: 127, stderr: expect.stringContaining('cannot be started') });
    expect(await kit.op('status')).toMatchObject({ workspaceReady: true, openProcesses: 0 });
  });
});

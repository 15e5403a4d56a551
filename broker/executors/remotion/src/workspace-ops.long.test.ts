/** The rules of the workspace ops, without containers. Results have the fields of the golden messages, and no others. */
import { createHash } from 'node:crypto';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Kit, openKit } from './workspace.test-kit.js';

let kit: Kit;
beforeEach(async () => {
  kit = await openKit();
});
afterEach(() => kit.close());

const sha256 = (content: string | Buffer): string => createHash('sha256').update(content).digest('hex');

describe('files', () => {
  it('writes text and bytes, and reads them back as they are [RB-REM-07]', async () => {
    const source = 'export const fps = 30;\n';
    const written = await kit.op('writeFile', { path: 'src/settings.ts', content: source, encoding: 'utf8' });
    expect(written).toEqual({ bytes: 23, sha256: sha256(source) });
    const read = await kit.op('readFile', { path: 'src/settings.ts', maxBytes: 65_536 });
    expect(read).toEqual({ content: source, encoding: 'utf8', bytes: 23, truncated: false });
    await kit.op('writeFile', { path: 'public/dot.png', content: 'iVBORw==', encoding: 'base64' });
    const dot = await kit.op('readFile', { path: 'public/dot.png' });
    expect(dot).toEqual({ content: 'iVBORw==', encoding: 'base64', bytes: 4, truncated: false });
    for (const content of ['%%', 'iVBORw=', 'iVBORw==A', 'iVBOR'])
      expect(await kit.refusal('writeFile', { path: 'a', content, encoding: 'base64' })).toBe('invalid_args');
  });

  it('refuses a file that is larger than asked for, and never cuts it [RB-REM-06]', async () => {
    await kit.op('writeFile', { path: 'a', content: 'four' });
    expect(await kit.refusal('readFile', { path: 'a', maxBytes: 3 })).toBe('file_too_large');
    expect(await kit.op('readFile', { path: 'a', maxBytes: 4 })).toMatchObject({ bytes: 4 });
    // As text each of these bytes would need six.
    await writeFile(join(kit.dir, 'zeros'), Buffer.alloc(2 ** 20));
    expect(await kit.op('readFile', { path: 'zeros' })).toMatchObject({ bytes: 2 ** 20, encoding: 'base64' });
    await writeFile(join(kit.dir, 'large'), Buffer.alloc(4 * 1024 ** 2 + 1));
    expect(await kit.refusal('readFile', { path: 'large', maxBytes: 2 ** 40 })).toBe('file_too_large');
  });

  it('lists and deletes', async () => {
    expect(await kit.op('listFiles')).toEqual({ entries: [] });
    await kit.op('writeFile', { path: 'src/scenes/a.tsx', content: 'a' });
    await kit.op('writeFile', { path: 'src/b.ts', content: 'bb' });
    const entries = async (args?: object) =>
      ((await kit.op('listFiles', args))['entries'] as { path: string }[]).sort((a, b) => (a.path < b.path ? -1 : 1));
    expect(await entries({ path: 'src', depth: 1 })).toEqual([
      { path: 'src/b.ts', kind: 'file', bytes: 2 },
      { path: 'src/scenes', kind: 'dir', bytes: 0 },
    ]);
    expect((await entries()).map(({ path }) => path)).toEqual(['src', 'src/b.ts', 'src/scenes', 'src/scenes/a.tsx']);
    expect(await kit.op('deletePath', { path: 'src/scenes' })).toEqual({ deleted: true });
    expect(await kit.op('deletePath', { path: 'src/scenes' })).toEqual({ deleted: false });
    expect(await entries({ path: 'src' })).toHaveLength(1);
  });

  it('reports its status, and removes its files when it closes [RB-REM-07] [RB-REM-11]', async () => {
    await kit.op('writeFile', { path: 'a', content: 'a' });
    const state = { workspaceReady: true, diskUsedBytes: expect.any(Number), openProcesses: 0 };
    expect(await kit.op('status')).toEqual(state);
    expect(await kit.op('close')).toEqual({});
    expect(await kit.op('listFiles')).toEqual({ entries: [] });
  });

  it('refuses every path that leads outside, in every op [RB-REM-02] [RB-REM-03]', async () => {
    await mkdir(join(kit.dir, 'inner'));
    await symlink('/etc', join(kit.dir, 'way'));
    const url = kit.url('object');
    for (const path of [
      '/etc/passwd',
      '../a',
      'inner/../../a',
      'way/passwd',
      'C:\\a',
      '~/a',
      'file:///a',
      'a\0b',
      '',
    ]) {
      const ops: [string, object][] = [
        ['writeFile', { path, content: '' }],
        ['readFile', { path }],
        ['listFiles', { path }],
        ['deletePath', { path }],
        ['stage', { url, path }],
        ['publish', { path, putUrl: url }],
        ['hydrate', { manifest: [{ path, sha256: sha256(''), url }] }],
      ];
      for (const [op, args] of ops) expect([path, op, await kit.refusal(op, args)]).toEqual([path, op, 'invalid_path']);
    }
    expect(kit.requests).toEqual([]);
  });

  it('has no ops of media sessions [RB-MED-01]', async () => {
    for (const op of ['read', 'stat', 'ffmpeg', 'constructor']) expect(await kit.refusal(op)).toBe('unsupported_op');
  });
});

describe('exec', () => {
  it('returns the output and the exit code of a command', async () => {
    await kit.remotion('console.log("one composition"); console.error("a warning"); process.exitCode = 3');
    const end = await kit.op('exec', { command: 'npx', args: ['remotion', 'compositions'], timeoutSec: 60 });
    const durationMs = expect.any(Number);
    expect(end).toEqual({ exitCode: 3, stdout: 'one composition\n', stderr: 'a warning\n', durationMs });
  });

  it('keeps the beginning and the end of a long output and says so [RB-REM-08]', async () => {
    await kit.remotion('process.stdout.write("first\\n" + "é\\0".repeat(1e6) + "last\\n")');
    const end = await kit.op('exec', { command: 'npx', args: ['remotion', 'compositions'] });
    expect(end).toMatchObject({ truncated: true, stderr: '' });
    const stdout = String(end['stdout']);
    expect(stdout.startsWith('first\né')).toBe(true);
    expect(stdout.endsWith('last\n')).toBe(true);
    expect(stdout).not.toContain('\ufffd');
    expect(stdout).toMatch(/\[\d+ bytes left out\]/);
    expect(JSON.stringify(end).length).toBeLessThan(4 * 1024 ** 2);
  });

  it('reports the progress of a render, and prints it only if that is wanted', async () => {
    await kit.remotion('console.log("Rendered 3/60"); console.log(process.argv.slice(2).join())');
    const render = (...more) =>
      kit.op('exec', { command: 'npx', args: ['remotion', 'render', ...more], timeoutSec: 0 });
    expect(await render()).toMatchObject({ stdout: 'Rendered 3/60\nrender,--log=info\n' });
    expect(await render('--quiet')).toMatchObject({ stdout: 'render,--log=info\n' });
    expect(kit.reports).toEqual([0, 1].map(() => ({ stage: 'render', percent: 13, detail: 'frame 3 of 60' })));
  });

  it('starts nothing that the allow-list does not name', async () => {
    expect(await kit.refusal('exec', { command: 'npm', args: ['install'] })).toBe('exec_not_allowed');
    expect(await kit.refusal('exec', { command: 'sh', args: ['-c', 'id'] })).toBe('exec_not_allowed');
    expect(kit.commands).toEqual([]);
  });
});

describe('hydrate', () => {
  const file = (path: string, content: string) => {
    kit.objects.set(path.replaceAll('/', '-'), Buffer.from(content));
    return { path, sha256: sha256(content), url: kit.url(path.replaceAll('/', '-')) };
  };

  it('downloads the files that are missing or differ, and skips the rest [RB-REM-10]', async () => {
    expect(await kit.op('hydrate', { manifest: [] })).toEqual({ restored: 0, skipped: 0 });
    const manifest = [file('src/a.ts', 'a'), file('src/b.ts', 'b'), file('c', 'c')];
    await kit.op('writeFile', { path: 'src/a.ts', content: 'a' });
    await kit.op('writeFile', { path: 'src/b.ts', content: 'old' });
    expect(await kit.op('hydrate', { manifest })).toEqual({ restored: 2, skipped: 1 });
    expect(await readFile(join(kit.dir, 'src/b.ts'), 'utf8')).toBe('b');
    expect(await kit.op('hydrate', { manifest })).toEqual({ restored: 0, skipped: 3 });
  });

  it('leaves the old file where the new one has another digest', async () => {
    await kit.op('writeFile', { path: 'a', content: 'old' });
    const manifest = [{ ...file('a', 'new'), sha256: sha256('other') }];
    expect(await kit.refusal('hydrate', { manifest })).toBe('stage_failed');
    expect(await readFile(join(kit.dir, 'a'), 'utf8')).toBe('old');
  });

  it('rejects conflicting paths before it downloads anything', async () => {
    const manifest = [file('a', 'a'), file('a/b', 'b')];
    expect(await kit.refusal('hydrate', { manifest })).toBe('invalid_path');
    expect(kit.requests).toEqual([]);
  });

  it('does not report success when it is cancelled', async () => {
    const manifest = [file('a', 'a')];
    expect(await kit.refusal('hydrate', { manifest }, AbortSignal.abort())).toBe('cancelled');
  });
});

describe('render', () => {
  const args = { compositionId: 'Main', args: ['--codec=h264'], outputName: 'main.mp4' };
  /** Prints as Remotion does and makes a file. */
  const working = `
    console.log('Bundling 100%');
    for (let frame = 1; frame <= 3; frame += 1) console.log('Rendered ' + frame + '/3');
    require('node:fs').mkdirSync('out', { recursive: true });
    require('node:fs').writeFileSync(process.argv[4], 'video of ' + process.argv[3]);`;

  it('publishes the result and reports its frames [RB-REM-09]', async () => {
    await kit.remotion(working);
    const done = await kit.op('render', { ...args, putUrl: kit.url('0') });
    expect(done).toEqual({ bytes: 13, sha256: sha256('video of Main'), durationMs: expect.any(Number) });
    expect(String(kit.objects.get('0'))).toBe('video of Main');
    expect(kit.reports[0]).toMatchObject({ stage: expect.stringMatching(/bundle|render/) });
  });

  it('answers with the last lines of a render that failed, and publishes no older result', async () => {
    await kit.op('writeFile', { path: 'out/main.mp4', content: 'old' });
    await kit.remotion('console.error("src/Main.tsx:3 Unexpected token"); process.exitCode = 1');
    await expect(kit.op('render', { ...args, putUrl: kit.url('0') })).rejects.toMatchObject({
      code: 'render_failed',
      retryable: false,
      message: expect.stringContaining('src/Main.tsx:3 Unexpected token'),
    });
    await kit.remotion('');
    expect(await kit.refusal('render', { ...args, putUrl: kit.url('0') })).toBe('render_failed');
    expect(kit.requests).toEqual([]);
  });

  it('never replaces a folder of earlier results', async () => {
    await kit.remotion(working);
    await kit.op('writeFile', { path: 'out/takes/1.mp4', content: 'old' });
    for (const outputName of ['takes', 'takes/', '.'])
      expect(await kit.refusal('render', { ...args, outputName, putUrl: kit.url('0') })).toBe('invalid_path');
    expect(await kit.op('readFile', { path: 'out/takes/1.mp4' })).toMatchObject({ bytes: 3 });
  });

  it('starts again once when the browser did not start', async () => {
    const failing = 'console.error("Error: Failed to launch the browser process!"); process.exitCode = 1;';
    await kit.remotion(`const fs = require('node:fs');
      if (!fs.existsSync('tried')) { fs.writeFileSync('tried', ''); ${failing} } else { ${working} }`);
    expect(await kit.op('render', { ...args, putUrl: kit.url('0') })).toMatchObject({ bytes: 13 });
    expect(kit.commands).toHaveLength(2);
    await kit.remotion(failing);
    const again = kit.op('render', { ...args, putUrl: kit.url('0') });
    await expect(again).rejects.toMatchObject({ code: 'render_failed', retryable: true });
    expect(kit.commands).toHaveLength(4);
  });
});

it.each(['render', 'exec'])(
  'stops a stalled render of the op %s and names its last frame; the next one works',
  async (op) => {
    const short = await openKit(1);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      await short.remotion('console.log("Rendered 12/60"); setInterval(() => console.log("busy"), 50)');
      const args = { compositionId: 'Main', args: [], outputName: 'a.mp4', putUrl: short.url('0') };
      const render = short.op(op, op === 'render' ? args : { command: 'npx', args: ['remotion', 'render', '-q'] });
      while (short.reports.length === 0) await sleep(10);
      // Output that is not progress must not restart the timer.
      vi.advanceTimersByTime(600);
      await sleep(150);
      vi.advanceTimersByTime(400);
      await expect(render).rejects.toMatchObject({
        code: 'timeout',
        message: expect.stringMatching(/^the render made no progress for 1 s; the last was render, frame 12 of 60$/m),
      });
      await short.remotion(
        'require("node:fs").mkdirSync("out", { recursive: true }); require("node:fs").writeFileSync("out/a.mp4", "a")',
      );
      expect(await short.op('render', args)).toMatchObject({ bytes: 1 });
    } finally {
      vi.useRealTimers();
      await short.close();
    }
  },
);

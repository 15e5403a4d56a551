import { beforeAll, expect, it } from 'vitest';
import type { BoxSession, Workspace } from './box.js';
import { type BoxKit, describeWithEngine, openBoxKit, refusalOf, sh, thingsOf } from './box.test-kit.js';

describeWithEngine('a command in the box', () => {
  let kit: BoxKit;
  let session: BoxSession;
  let workspace: Workspace;
  beforeAll(async () => {
    kit = await openBoxKit();
    session = kit.session();
    workspace = await kit.open(session);
    return kit.close;
  });

  it('works on a copy of the template and ends with its own exit code', async () => {
    const ran = await sh(workspace, 'pwd; ls; echo oops >&2; exit 3');
    expect(ran).toMatchObject({
      exitCode: 3,
      stdout: '/ws\nnode_modules\npackage.json\n',
      stderr: 'oops\n',
      isOutputComplete: true,
    });
  });

  it('delivers all its output, whatever the bytes are', async () => {
    const seen = { stdout: 0, stderr: 0 };
    await sh(workspace, 'head -c 20000000 /dev/zero; head -c 20000000 /dev/urandom >&2', {
      onStdout: (chunk) => (seen.stdout += chunk.length),
      onStderr: (chunk) => (seen.stderr += chunk.length),
    });
    expect(seen).toEqual({ stdout: 20_000_000, stderr: 20_000_000 });
  });

  it('is killed at its timeout, even if it ignores signals', async () => {
    const script = 'trap "" TERM INT HUP; while true; do sleep 1; done';
    expect(await refusalOf(sh(workspace, script, { timeoutSec: 1 }))).toBe('timeout');
    expect(await thingsOf(session, 'command')).toEqual([]);
  });

  it('is killed when the op is cancelled, and the next command works', async () => {
    const stop = new AbortController();
    const onStdout = (): void => stop.abort();
    const ran = sh(workspace, 'echo up; sleep 600 & sleep 600', { signal: stop.signal, onStdout });
    expect(await refusalOf(ran)).toBe('cancelled');
    expect(await thingsOf(session, 'command')).toEqual([]);
    expect(await sh(workspace, 'exit 4')).toMatchObject({ exitCode: 4 });
  });

  const HOLD = 'const held = []; while (held.length < 40) held.push(Buffer.alloc(8 << 20, 1))';
  const FILES = 'for (let n = 0; n < 3000; n++) fs.writeFileSync("files/" + n, "")';
  it.each<[string, string, readonly string[]]>([
    ['memory', 'memory_limit memory', ['node', '-e', HOLD]],
    ['shared memory', 'memory_limit shared_memory', ['dd', 'if=/dev/zero', 'of=/dev/shm/x', 'bs=1M', 'count=100']],
    ['room for its data', 'disk_full workspace', ['dd', 'if=/dev/zero', 'of=x', 'bs=1M', 'count=100']],
    ['room for its files', 'disk_full workspace', ['node', '-e', `fs.mkdirSync('files'); ${FILES}`]],
  ])('that lacks %s says so', async (_name, refusal, argv) => {
    expect(await refusalOf(sh(workspace, '', { argv }))).toBe(refusal);
    await workspace.remove('x');
    await workspace.remove('files');
  });
});

import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires, SharedBuild } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeEach, describe, expect, it } from 'vitest';

const build = new SharedBuild();
afterAll(() => build.close());
const OTHER_USER = 65534;
const VICTIM = 4242;
const isRoot = process.getuid?.() === 0;
let shared: string;
beforeEach(() => {
  // A temporary folder as every user shares it.
  shared = mkdtempSync(join(tmpdir(), 'reelhost-shared-'));
  chmodSync(shared, 0o1777);
});
afterEach(() => rmSync(shared, { recursive: true, force: true }));

/** Opens a scratch folder as an ordinary user whose temporary folder is the shared one. @returns its path */
function openAsVictim(env: Record<string, string> = {}): string {
  const module = build.path('broker/executors/session-ops/dist/process/scratch.js');
  const script = `const { openScratch } = await import(${JSON.stringify(module)}); console.log(await openScratch('test'));`;
  const node = [build.node, '--input-type=module', '-e', script];
  const user = isRoot ? ['setpriv', `--reuid=${VICTIM}`, `--regid=${VICTIM}`, '--clear-groups'] : [];
  const [program = '', ...argv] = [...user, ...node];
  return execFileSync(program, argv, { cwd: '/', env: { PATH: process.env['PATH'], TMPDIR: shared, ...env } })
    .toString()
    .trim();
}

describe('the private folder of an executor', () => {
  it('is removed by the next executor when its own was killed, and only then', () => {
    const first = openAsVictim();
    expect(lstatSync(first).mode & 0o777).toBe(0o700);
    const second = openAsVictim();
    expect(existsSync(first)).toBe(false);
    const alive = join(second, '..', `test-${process.pid}-${startTimeOf(process.pid)}-x`);
    mkdirSync(alive);
    const withoutStartTime = join(second, '..', `test-${process.pid}-0-x`);
    mkdirSync(withoutStartTime);
    openAsVictim();
    expect([existsSync(alive), existsSync(withoutStartTime)]).toEqual([true, true]);
  });

  it('outlasts a logout, and is in the runtime directory only if there is no temporary folder', () => {
    const runtime = join(shared, 'runtime');
    mkdirSync(runtime);
    chmodSync(runtime, 0o777);
    expect(openAsVictim({ XDG_RUNTIME_DIR: runtime, TMPDIR: join(shared, 'missing') })).toContain(runtime);
    const opened = openAsVictim({ XDG_RUNTIME_DIR: runtime });
    rmSync(runtime, { recursive: true });
    expect(existsSync(opened)).toBe(true);
  });

  it.runIf(requires('linux')).each([
    ['is in another PID namespace', '-ns1-'],
    ['has no /proc', '-ns-'],
  ])('stays if its executor %s, where it may still run', (_, namespace) => {
    const ended = openAsVictim();
    const foreign = ended.replace(/-ns\d+-/, namespace);
    renameSync(ended, foreign);
    openAsVictim();
    expect([existsSync(ended), existsSync(foreign)]).toEqual([false, true]);
  });

  it.runIf(requires('root'))(
    'leaves alone what another user has made under such a name, and is not kept from starting',
    () => {
      const bait = join(shared, 'reelhost-ffmpeg-999999-1-x');
      const taken = join(shared, `reelhost-${VICTIM}`);
      const dead = join(taken, 'test-999999-1-x');
      for (const folder of [bait, taken, dead]) {
        mkdirSync(folder, { mode: 0o777 });
        chmodSync(folder, 0o777);
        chownSync(folder, OTHER_USER, OTHER_USER);
        writeFileSync(join(folder, 'file'), 'x');
      }
      const opened = openAsVictim();
      expect(opened.startsWith(join(shared, 'reelhost-test-'))).toBe(true);
      for (const folder of [bait, taken, dead]) expect(existsSync(join(folder, 'file')), folder).toBe(true);
    },
  );
});

function startTimeOf(pid: number): string {
  return execFileSync('sh', ['-c', `cut -d ' ' -f 22 /proc/${pid}/stat`])
    .toString()
    .trim();
}

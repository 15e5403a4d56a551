/** What another account can read of a watched task's backups. */
import { spawnSync } from 'node:child_process';
import { chmodSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { repositoryRoot, requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, beforeEach, describe, expect, test } from 'vitest';

const [TEAM, GUEST] = [4321, 4322];
const BACK_UP = `const { backUpResults } = await import(process.argv[1]); await backUpResults(process.cwd() + '/a');`;
const MODULE = `${repositoryRoot()}/broker/cli/dist/watch/task-backups.js`;
const scope = new Scope();
let out: string;
afterAll(() => scope.close());

beforeEach(async () => {
  out = await scope.tempDir('backups');
  chmodSync(out, 0o755);
});

const run = ([program, ...args], options = {}) => spawnSync(program, args, { cwd: out, encoding: 'utf8', ...options });
const shell = (script: string) => expect(run(['sh', '-ec', script]).stderr).toBe('');
const backUp = (...launcher: string[]) =>
  run([...launcher, process.execPath, '--input-type=module', '-e', BACK_UP, MODULE]);
const readAs = (uid: number, gid: number, pattern: string) => run(['sh', '-c', `cat ${pattern}`], { uid, gid }).stdout;

describe.runIf(requires('root', 'program:setfacl', 'program:strace', 'program:unshare'))('a backup', () => {
  test("that is unfinished cannot be read by the owner's default group", () => {
    shell(`echo secret >a.txt; chgrp ${TEAM} a.txt; chmod 640 a.txt`);
    const killed = backUp('strace', '-f', '-o/dev/null', '-etrace=fsync,lchown,fchownat', '-einject=all:signal=KILL');
    expect(killed.signal).toBe('SIGKILL');
    expect(readdirSync(out).filter((name) => name.endsWith('.partial'))).toHaveLength(1);
    expect(statSync(`${out}/${readdirSync(out).find((name) => name.endsWith('.partial'))}`).mode & 0o777).toBe(0o600);
    expect(readAs(GUEST, process.getegid(), '.*.partial')).toBe('');
  });

  test("can be read by the original's group, and has its time but no set-user-ID bit", () => {
    shell(`seq 500000 >a.txt; chgrp ${TEAM} a.txt; chmod 4450 a.txt; touch -d @1000000 a.txt`);
    expect(backUp().stderr).toBe('');
    const { mode, gid, mtimeMs } = statSync(`${out}/.a.txt.~1~`);
    expect([mode & 0o7777, gid, mtimeMs]).toEqual([0o450, TEAM, 1e9]);
    expect(readFileSync(`${out}/.a.txt.~1~`).equals(readFileSync(`${out}/a.txt`))).toBe(true);
  });

  test.each([
    ['a file', 'echo secret >a.txt; f=a.txt', '.a.txt.~1~'],
    ['a file whose name is not UTF-8', `mkdir a; f=$(printf 'a/\\377'); echo secret >"$f"`, '.a.~1~/*'],
    ['a folder', 'mkdir a; echo secret >a/page; f=a', '.a.~1~/*'],
  ])('keeps the ACL of %s, and does not give its mask to the group', (_, create, backup) => {
    shell(`${create}; chgrp ${TEAM} "$f"; setfacl -m u:${GUEST}:rX,g::-,o::- "$f"`);
    expect(backUp().stderr).toBe('');
    expect([readAs(GUEST, GUEST, backup), readAs(TEAM, TEAM, backup)]).toEqual(['secret\n', '']);
  });

  test("does not take the folder's default ACL if the original lacks it", () => {
    shell(`echo secret >a.txt; chmod 640 a.txt; setfacl -d -m u:${GUEST}:r .`);
    expect(backUp().stderr).toBe('');
    expect([readAs(GUEST, GUEST, '.a.txt.~1~'), readAs(0, 0, '.a.txt.~1~')]).toEqual(['', 'secret\n']);
  });

  test('succeeds without GNU cp, and stays private', () => {
    shell(`echo secret >a.txt; chgrp ${TEAM} a.txt; setfacl -m u:${GUEST}:r,g::-,o::- a.txt`);
    const withoutCp = ['unshare', '--mount', 'sh', '-ec', 'mount --bind /bin/false /bin/cp; exec "$@"', 'sh'];
    expect(backUp(...withoutCp)).toMatchObject({ status: 0, stderr: '' });
    expect([readAs(TEAM, TEAM, '.a.txt.~1~'), readAs(0, 0, '.a.txt.~1~')]).toEqual(['', 'secret\n']);
  });
});

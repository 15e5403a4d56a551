/** Compares the permissions of delivered outputs with those of files that a program writes in place. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { makeDesk, sh } from '../sandbox/task.test-kit.js';
import { Delivery } from './delivery.js';

const host = vi.hoisted(() => ({ canRead: true }));
vi.mock('@reelhost/daemon/fs/acl', async (original) => {
  const real = await original();
  return { ...real, defaultAclOf: async (folder) => (host.canRead ? real.defaultAclOf(folder) : undefined) };
});

const SLOW = { timeout: 120_000 };
const shell = (cwd: string, script: string) => execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' });
const permissionsIn = (folder: string) => shell(folder, 'find . | sort | xargs getfacl -n');
const FOLDERS = [
  ['a default ACL that shuts others out', 'setfacl -dm o::- sub'],
  ['a default ACL that grants more than the umask', 'setfacl -dm u:4321:rwx sub'],
  ['a setgid group', 'chgrp 4321 sub; chmod g+s sub'],
  ['both', 'chgrp 4321 sub; chmod g+s sub; setfacl -dm u:4322:r,o::- sub'],
  ["neither of its parent's defaults", 'chgrp 4321 .; chmod g+s .; setfacl -dm u:4322:rwx,o::- .'],
  ["its parent's defaults", 'chgrp 4321 . sub; chmod g+s . sub; setfacl -dm u:4322:rwx,o::- . sub'],
  ['no defaults', ':'],
];

async function twoFolders(setUp: string) {
  const desk = await makeDesk();
  const [hand, job] = [desk.path('hand'), desk.path('job')];
  for (const folder of [hand, job]) {
    mkdirSync(`${folder}/sub`, { recursive: true });
    shell(folder, setUp);
  }
  return { desk, hand, job };
}

describe.runIf(requires('root', 'bubblewrap', 'program:setfacl'))('on a disk with ACLs', SLOW, () => {
  test.each(FOLDERS)("a sandbox's new outputs follow a subfolder with %s", async (name, setUp) => {
    const { desk, hand, job } = await twoFolders(setUp);
    const script = `mkdir -p sub/new/deep; for f in a sub/a sub/new/deep/a; do echo text >$f; done
        : >p; chmod 777 p; cp p sub/program; rm p
        mkdir -m 700 sub/own; : >sub/secret; chmod 600 sub/secret; touch -d @1000 sub/a`;
    shell(hand, `umask 022; ${script}`);
    const { result } = await desk.run(sh(`cd "$1"; ${script}`, '{out}'), { args: { out: `${job}/` } });
    expect(result).toEqual({ exitCode: 0, stdout: '', stderr: '' });
    // A sandbox's file cannot get more rights than it had in the staging folder.
    if (name.includes('grants more')) shell(hand, 'chmod g-w sub/a sub/program sub/new sub/new/deep sub/new/deep/a');
    if (name.includes('neither')) shell(hand, 'chmod o= sub/a sub/program sub/new sub/new/deep sub/new/deep/a');
    expect(permissionsIn(job)).toBe(permissionsIn(hand));
    expect([readFileSync(`${job}/sub/a`, 'utf8'), statSync(`${job}/sub/a`).mtimeMs]).toEqual(['text\n', 1_000_000]);
  });

  test.each(FOLDERS)('downloads follow a subfolder with %s', async (_, setUp) => {
    for (const umask of [0o002, 0o022, 0o077]) {
      const { hand, job } = await twoFolders(setUp);
      shell(hand, `umask ${umask.toString(8)}; mkdir sub/new; touch a sub/a sub/new/a`);
      const delivery = new Delivery(`${job}/`, '', { jobId: 'job', task: 't', umask });
      const publish = async (_path, to) => {
        mkdirSync(dirname(to), { recursive: true });
        writeFileSync(to, '');
        return { bytes: 0, sha256: '' };
      };
      const files = ['a', 'sub/a', 'sub/new/a'].map((suffix) => ({ suffix, file: { path: 'any', bytes: 0 } }));
      await delivery.prepare();
      await delivery.fetch({ publish }, [{ suffix: 'sub/new' }, ...files]);
      await delivery.commit().finally(() => delivery.discard());
      expect(permissionsIn(job)).toBe(permissionsIn(hand));
    }
  });

  test("a hard link in a subfolder does not open the file's other name", async () => {
    const { desk, job } = await twoFolders('chgrp 4321 sub; chmod g+s sub; setfacl -dm u:4322:r sub');
    const script = 'cd "$1"; mkdir sub; echo text >top; chmod 640 top; ln top sub/a';
    await desk.run(sh(script, '{out}'), { args: { out: `${job}/` } });
    expect(shell(job, 'getfacl -n top')).not.toMatch(/432[12]/);
    expect(shell(job, 'getfacl -n sub/a')).toMatch(/group: 4321.*user:4322:r/s);
    expect(shell(job, 'stat -c %a top sub/a; cat sub/a')).toBe('640\n640\ntext\n');
  });

  test('hard links that replace two files each get the permissions of their own', async () => {
    const { desk, hand, job } = await twoFolders('echo old | tee a b; chmod 640 a; setfacl -m u:4322:r b');
    await desk.run(sh('cd "$1"; echo text >a; ln a b', '{out}'), { args: { out: `${job}/` } });
    expect(shell(job, 'getfacl -n a b; cat a b')).toBe(`${shell(hand, 'getfacl -n a b')}text\ntext\n`);
  });

  test('hard links that replace links to one file stay linked', async () => {
    const { desk, job } = await twoFolders('echo old >a; setfacl -m u:4322:r a; ln a b');
    const { result } = await desk.run(sh('cd "$1"; echo text >a; ln a b', '{out}'), { args: { out: `${job}/` } });
    expect(JSON.stringify(result)).not.toContain('could not get');
    expect(shell(job, 'stat -c %h b; cat b; getfacl -n b')).toMatch(/^2\ntext\n.*user:4322:r/s);
  });

  test('a link to a new output stays one if the file that it replaces has the same permissions', async () => {
    const { desk, job } = await twoFolders('umask 022; echo old >latest');
    await desk.run(sh('cd "$1"; umask 022; echo text >a; ln a latest', '{out}'), { args: { out: `${job}/` } });
    expect(shell(job, 'stat -c %h latest; cat latest')).toBe('2\ntext\n');
  });

  test('a mode that the program has chosen is not widened', async () => {
    const { desk, job } = await twoFolders('setfacl -dm g::rx,o::- .');
    await desk.run(sh('cd "$1"; mkdir sub; : >sub/a; chmod 640 sub/a', '{out}'), { args: { out: `${job}/` } });
    expect(statSync(`${job}/sub/a`).mode & 0o777).toBe(0o640);
  });

  test.each([':', 'chgrp 4321 sub; chmod g+s sub', 'setfacl -dm o::- sub', 'setfacl -dm o::- . sub'])(
    'after `%s`, an output is not copied',
    async (setUp) => {
      const { desk, job } = await twoFolders(setUp);
      const command = sh('cd "$1"; mkdir sub; : >sub/a; stat -c %i sub/a', '{out}');
      const inode = Number(await desk.print(command, { args: { out: `${job}/` } }));
      expect([statSync(`${job}/sub/a`).ino !== inode, readdirSync(`${job}/sub`)]).toEqual([false, ['a']]);
    },
  );

  test('if a default ACL cannot be read, an output gets only what both it and the umask allow', async () => {
    host.canRead = false;
    onTestFinished(() => void Object.assign(host, { canRead: true }));
    const { desk, job } = await twoFolders('setfacl -dm u:4322:rwx .; setfacl -dm g::rwx,o::- sub');
    await desk.run(sh('cd "$1"; mkdir sub; : >sub/a', '{out}'), { args: { out: `${job}/` } });
    expect(shell(job, 'getfacl -cn sub/a')).toBe('user::rw-\ngroup::r--\nother::---\n\n');
  });
});

test.runIf(requires('bubblewrap', 'root', 'fuse-disks'))(
  'a job warns if a mount refuses the old mode',
  SLOW,
  async () => {
    const desk = await makeDesk();
    desk.write('behind/closed', 'old', 0o640);
    desk.write('behind/open', 'old', 0o644);
    desk.write('behind/team', 'old', 0o640);
    shell(desk.home, 'chgrp 4321 behind/team');
    const warningsFor = async (name: string) =>
      (await desk.run(sh('echo old | tr -d "\\n" >"$1"', '{out}'), { args: { out: desk.path(`drive/${name}`) } }))
        .result.warnings;
    shell(desk.home, 'mkdir drive; bindfs --chmod-deny --chgrp-deny behind drive');
    try {
      expect(await warningsFor('closed')).toEqual([
        `${desk.path('drive/closed')} could not get owner 0, group 0 and mode 640`,
      ]);
      expect(await warningsFor('open')).toBeUndefined();
      await desk.run(sh('umask 027; echo new >"$1"', '{out}'), { args: { out: desk.path('drive/team') } });
      expect(shell(desk.home, 'stat -c %a behind/team; cat behind/team')).toBe('600\nnew\n');
      expect(shell(desk.home, 'cd behind; stat -c %a closed open; cat closed')).toBe('600\n644\nold');
    } finally {
      shell(desk.home, 'umount -l drive');
    }
  },
);

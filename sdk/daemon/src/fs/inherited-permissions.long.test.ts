/** Replaces files as real users, on a host without any tool for ACLs, and asks the kernel who may then read and write them. */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { repositoryRoot, requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, test } from 'vitest';
import { inheritPermissions } from './inherited-permissions.js';

const scope = new Scope();
afterAll(() => scope.close());

/** Users as `uid:gid`. The file belongs to the group 5000. The user who is not root writes with the group 5001. */
const USERS = {
  member: '4321:5000',
  friend: '4322:6000',
  foe: '4323:6000',
  writersGroup: '4324:5001',
  other: '4325:6000',
};
/** Each script prepares the file `old`, which has the mode 0644. */
const FILES = {
  public: ':',
  private: 'chmod 600 old',
  forGroup: 'chmod 660 old',
  notForGroup: 'chmod 604 old',
  setId: 'chmod 6755 old',
  granting: 'chmod 600 old; setfacl -m u:4322:r old',
  denying: 'setfacl -m u:4323:- old',
  denyingGroups: 'setfacl -m g::-,g:5001:-,u:4322:rw old',
  belowDefault: 'chmod 640 old; setfacl -d -m u:4323:rw .',
};
const DIST = `${repositoryRoot()}/sdk/daemon/dist`;
/** Another user may not be able to read the checkout or this Node, so the program starts as root, and loads koffi then. */
const REPLACE = `import { renameSync, writeFileSync } from 'node:fs';
import { inheritPermissions } from '${DIST}/fs/inherited-permissions.js';
import { systemCallProblem } from '${DIST}/syscalls/libc.js';
systemCallProblem();
const [uid, gid] = process.argv[2].split(':').map(Number);
process.setgroups([]);
process.setgid(gid);
process.setuid(uid);
for (const name of process.argv.slice(3)) {
  writeFileSync(name + '/new', 'new');
  await inheritPermissions(name + '/new', name + '/old');
  renameSync(name + '/new', name + '/old');
}`;

const sh = (script: string, cwd: string) => execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8' });
const as = (user: string) => `setpriv --reuid ${user.replace(':', ' --regid ')} --clear-groups`;

/** @returns the owner, mode and ACL of a file, and the rights that each user has, such as `friend:r` */
function accessTo(folder: string) {
  const ask = (name) => `sh -c 'for right in r w; do test ! -$right old || echo ${name}:$right; done'`;
  const asked = Object.entries(USERS).map(([name, user]) => `${as(user)} ${ask(name)}`);
  return {
    acl: sh('getfacl -n old', folder).replace(/# flags.*\n/, ''),
    rights: sh(asked.join('\n'), folder).split('\n'),
  };
}

/** Replaces each of `FILES`. @param hidden a folder that the program finds empty */
async function replaceAll(user: string, hidden?: string) {
  const dir = await scope.tempDir('acl');
  chmodSync(dir, 0o755);
  writeFileSync(`${dir}/replace.mjs`, REPLACE);
  const before = Object.entries(FILES).map(([name, script]) => {
    mkdirSync(`${dir}/${name}`);
    sh(`chmod 777 .; echo old >old; chown 4000:5000 old; chmod 644 old; ${script}`, `${dir}/${name}`);
    return { name, before: accessTo(`${dir}/${name}`) };
  });
  expect(before[0].before.rights).toContain('other:r');
  const mounts = [
    ...['cp', 'getfacl', 'setfacl', 'perl'].map((name) => `mount --bind /dev/null /usr/bin/${name}`),
    ...(hidden === undefined ? [] : [`mount -t tmpfs none "${hidden}"`]),
  ];
  const script = `${mounts.join('; ')}; "${process.execPath}" replace.mjs ${user} ${Object.keys(FILES).join(' ')}`;
  const said = execFileSync('unshare', ['--mount', 'sh', '-ec', `${script} 2>&1`], { cwd: dir, encoding: 'utf8' });
  return before.map((file) => {
    const path = `${dir}/${file.name}/old`;
    expect([readFileSync(path, 'utf8'), statSync(path).mode & 0o7000]).toEqual(['new', 0]);
    const after = accessTo(`${dir}/${file.name}`);
    expect(file.before.rights, file.name).toEqual(expect.arrayContaining(after.rights));
    return { ...file, after, said };
  });
}

describe.runIf(requires('root', 'mount', 'program:setfacl'))(
  'a file that replaces another',
  { timeout: 120_000 },
  () => {
    test('gets its owner, group, mode and ACL', async () => {
      for (const { name, before, after } of await replaceAll('0:0')) expect(after, name).toEqual(before);
    });

    test('is private if koffi cannot be loaded, with one warning', async () => {
      const files = await replaceAll('0:0', `${repositoryRoot()}/node_modules/@koromix`);
      for (const { name, after } of files) expect(after.rights, name).toEqual(['']);
      expect(files[0].said.match(/only its owner can use .*koffi cannot be loaded/g)).toHaveLength(1);
    });

    test('keeps all rights if another member of its group replaces it', async () => {
      for (const { name, before, after } of await replaceAll('4001:5000'))
        expect(after.rights, name).toEqual(before.rights);
    });

    test('gives nobody more if it cannot get the group, and keeps the rights that an ACL can express', async () => {
      const kept = ['public', 'granting', 'denying', 'denyingGroups'];
      for (const { name, before, after } of await replaceAll('4001:5001'))
        if (kept.includes(name)) expect(after.rights, name).toEqual(before.rights);
    });

    test.runIf(requires('python'))('gets its other attributes, but no capability', async () => {
      const dir = await scope.tempDir('acl');
      const python = (code: string) => sh(`python3 -c 'import os; ${code}'`, dir);
      sh(': >old; : >new', dir);
      python('os.setxattr("old", "user.tägs", b"a\\0b"); os.setxattr("old", "user.empty", b"")');
      python('os.setxattr("old", "security.capability", bytes([1, 0, 0, 2, 0, 32]) + bytes(14))');
      await inheritPermissions(`${dir}/new`, `${dir}/old`);
      expect(python('print(sorted((name, os.getxattr("new", name)) for name in os.listxattr("new")))')).toBe(
        "[('user.empty', b''), ('user.tägs', b'a\\x00b')]\n",
      );
    });

    test('gets its ACL also as one of a thousand at once', async () => {
      const dir = await scope.tempDir('acl');
      sh(': >old; setfacl -m u:4322:r old; touch $(seq 1000)', dir);
      const all = Array.from({ length: 1000 }, (_, at) => inheritPermissions(`${dir}/${at + 1}`, `${dir}/old`));
      expect(await Promise.all(all)).not.toContain(false);
      expect(sh('getfacl -cn $(seq 1000)', dir)).toBe(sh('getfacl -cn old', dir).repeat(1000));
    });
  },
);

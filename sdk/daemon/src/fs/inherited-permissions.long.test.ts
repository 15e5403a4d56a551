/** Replaces files as real users, on hosts with different tools, and asks the kernel who may then read and write them. */
import { execFileSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, test } from 'vitest';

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
const WITH_ACL = ['granting', 'denying', 'denyingGroups', 'belowDefault'];
const REPLACE = `import { renameSync, writeFileSync } from 'node:fs';
import { inheritTogether } from './dist/fs/inherited-permissions.js';
const [uid, gid] = process.argv[2].split(':').map(Number);
process.setgroups([]);
process.setgid(gid);
process.setuid(uid);
const heirs = process.argv.slice(3).map((name) => ({ file: name + '/new', replaced: name + '/old' }));
for (const { file } of heirs) writeFileSync(file, 'new');
for (const some of process.env.ALONE ? heirs.map((heir) => [heir]) : [heirs]) await inheritTogether(some);
for (const { file, replaced } of heirs) renameSync(file, replaced);`;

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

/** Replaces each of `FILES` on a host whose `cp` is the program `cp`, and which lacks the programs `missing`. */
async function replaceAll(cp: string, missing: string[], user = '0:0', variable = '') {
  const dir = await scope.tempDir('acl');
  chmodSync(dir, 0o755);
  // Another user may not be able to read the checkout or this Node, so the program starts as root.
  for (const part of ['fs', 'platform'])
    cpSync(fileURLToPath(new URL(`../../dist/${part}`, import.meta.url)), `${dir}/dist/${part}`, { recursive: true });
  writeFileSync(`${dir}/package.json`, '{"type":"module"}');
  writeFileSync(`${dir}/replace.js`, REPLACE);
  const before = Object.entries(FILES).map(([name, script]) => {
    mkdirSync(`${dir}/${name}`);
    sh(`chmod 777 .; echo old >old; chown 4000:5000 old; chmod 644 old; ${script}`, `${dir}/${name}`);
    return { name, before: accessTo(`${dir}/${name}`) };
  });
  expect(before[0].before.rights).toContain('other:r');
  const mounts = [
    `mount --bind "$(command -v ${cp})" /usr/bin/cp`,
    ...missing.map((name) => `mount --bind /dev/null /usr/bin/${name}`),
  ];
  const script = `${mounts.join('; ')}; ${variable} "${process.execPath}" replace.js ${user} ${Object.keys(FILES).join(' ')}`;
  const said = execFileSync('unshare', ['--mount', 'sh', '-ec', `${script} 2>&1`], { cwd: dir, encoding: 'utf8' });
  return before.map((file) => {
    const path = `${dir}/${file.name}/old`;
    expect([readFileSync(path, 'utf8'), statSync(path).mode & 0o7000]).toEqual(['new', 0]);
    const after = accessTo(`${dir}/${file.name}`);
    expect(file.before.rights, file.name).toEqual(expect.arrayContaining(after.rights));
    return { ...file, after, said };
  });
}

const TOOLS = ['program:setfacl', 'program:coreutils', 'program:busybox', 'perl'];

describe.runIf(requires('root', 'mount', ...TOOLS))('a file that replaces another', { timeout: 120_000 }, () => {
  test.each([
    ['cp', []],
    ['cp', ['getfacl', 'setfacl', 'perl']],
    ['coreutils', ['perl']],
    ['busybox', ['perl']],
  ])('gets its owner, group, mode and ACL, with %s and without %j', async (cp, missing) => {
    for (const { name, before, after } of await replaceAll(cp, missing)) expect(after, name).toEqual(before);
  });

  test('gets them also if it is the only file', async () => {
    for (const { name, before, after } of await replaceAll('cp', [], '0:0', 'ALONE=1'))
      expect(after, name).toEqual(before);
  });

  test.each(['coreutils', 'busybox'])(
    'with %s and without setfacl, is private only if an ACL is in play',
    async (cp) => {
      for (const { name, before, after } of await replaceAll(cp, ['getfacl', 'setfacl']))
        expect(after.rights, name).toEqual(WITH_ACL.includes(name) ? [''] : before.rights);
    },
  );

  test('is private on a host without any tool, with one warning', async () => {
    const files = await replaceAll('busybox', ['getfacl', 'setfacl', 'perl']);
    for (const { name, after } of files) expect(after.rights, name).toEqual(['']);
    expect(files[0].said.match(/only its owner can use .*install the package acl/g)).toHaveLength(1);
  });

  test('keeps all rights if another member of its group replaces it', async () => {
    for (const { name, before, after } of await replaceAll('cp', [], '4001:5000'))
      expect(after.rights, name).toEqual(before.rights);
  });

  test.each([
    [[], ['public', 'granting', 'denying', 'denyingGroups']],
    [['getfacl', 'setfacl'], ['public']],
  ])('gives nobody more if it cannot get the group, and without %j keeps the rights to %j', async (missing, kept) => {
    for (const { name, before, after } of await replaceAll('cp', missing, '4001:5001'))
      if (kept.includes(name)) expect(after.rights, name).toEqual(before.rights);
  });
});

/** A real user delivers an output in place of a colleague's file, in a folder that both may write. */
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { requires, Scope } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, test } from 'vitest';

const scope = new Scope();
afterAll(() => scope.close());

const [ME, COLLEAGUE, THIRD, TEAM] = [4_341, 4_342, 4_343, 5_341];
/** Another user may not be able to read the checkout, so the program starts as root, and loads koffi then. */
const DELIVER = `import { chmodSync, writeFileSync } from 'node:fs';
import { Delivery } from '${new URL('../../dist/files/delivery.js', import.meta.url)}';
import { systemCallProblem } from '${new URL('../../../../../sdk/daemon/dist/syscalls/libc.js', import.meta.url)}';
systemCallProblem();
const { out, user, replace, text, mode } = JSON.parse(process.argv[1]);
process.setgroups([${TEAM}]);
process.setgid(user);
process.setuid(user);
const delivery = new Delivery(out, '', { jobId: 'job', task: 't' }, replace ?? undefined);
await delivery.prepare();
const output = (await delivery.open()) + '/a';
writeFileSync(output, text);
chmodSync(output, mode);
console.log(await delivery.commit().then(String, ({ code, message }) => code + ': ' + message));`;

/** @param script prepares the colleague's file `a`, which has the mode 0600 */
async function deliverOver(script: string, options = {}) {
  const dir = await scope.tempDir('owners');
  const out = `${dir}/a`;
  const prepare = `chgrp ${TEAM} .; chmod 2775 .; printf old >a; chown ${COLLEAGUE} a; chmod 600 a; ${script}`;
  execFileSync('sh', ['-ec', prepare], { cwd: dir });
  const order = JSON.stringify({ out, user: ME, replace: true, text: 'new', mode: '644', ...options });
  const said = execFileSync(process.execPath, ['--input-type=module', '-e', DELIVER, order], { encoding: 'utf8' });
  const rightsOf = (uid: number, gid = uid) =>
    [...'rw']
      .filter((right) => spawnSync('sh', ['-c', `test -${right} a`], { cwd: dir, uid, gid }).status === 0)
      .join('');
  return { dir, said: said.trim(), text: readFileSync(out, 'utf8'), owner: statSync(out).uid, rightsOf };
}

describe.runIf(requires('root', 'program:setfacl'))("a colleague's file", { timeout: 60_000 }, () => {
  test.each([
    [':', '644'],
    [':', '444'],
    ['chmod 644 a', '644'],
    [`chmod 666 a; setfacl -m u:${ME}:r a`, '644'],
  ])('after `%s` blocks an output of mode %s, despite replace = true', async (script, mode) => {
    const said = expect.stringMatching(/^output_blocked: .* may not write it/);
    expect(await deliverOver(script, { mode })).toMatchObject({ said, text: 'old', owner: COLLEAGUE });
  });

  test('stays theirs if it is not writable and has the same bytes', async () => {
    expect(await deliverOver('chmod 644 a', { text: 'old' })).toMatchObject({ said: '', owner: COLLEAGUE });
  });

  test.each([
    ['chmod 660 a', '644'],
    [`setfacl -m u:${ME}:rw a`, '644'],
    ['chmod 444 a', '444'],
  ])('after `%s` is replaced by an output of mode %s, with a warning', async (script, mode) => {
    const said = expect.stringContaining(`/a could not get owner ${COLLEAGUE}`);
    expect(await deliverOver(script, { mode })).toMatchObject({ said, text: 'new', owner: ME });
  });

  test('is replaced by root, without a warning', async () => {
    expect(await deliverOver(':', { user: 0 })).toMatchObject({ said: '', text: 'new', owner: COLLEAGUE });
  });

  test('is replaced and kept without the key replace', async () => {
    const { dir, said, text } = await deliverOver(':', { replace: null });
    const copy = /backup: (\S+)\)/.exec(said)?.[1];
    expect([text, readFileSync(`${dir}/${copy}`, 'utf8')]).toEqual(['new', 'old']);
  });

  test.each([
    [`setfacl -m u:${ME}:rw a`, '644', 'rw', ''],
    [`chgrp 0 a; setfacl -m u:${ME}:rw a`, '644', 'rw', ''],
    ['chmod 660 a', '644', 'rw', 'rw'],
    [`chmod 646 a; setfacl -n -m u:${THIRD}:r a; chgrp 0 a`, '644', 'rw', 'r'],
    [`setfacl -m u:${ME}:rw,u:${THIRD}:rw,m::w a`, '644', 'w', 'w'],
    [`setfacl -m u:${ME}:rw a`, '600', '', ''],
  ])('after `%s` and an output of mode %s leaves them %j, and a member %j', async (script, mode, theirs, members) => {
    const { text, rightsOf } = await deliverOver(script, { mode });
    expect([text, rightsOf(COLLEAGUE), rightsOf(THIRD, TEAM)]).toEqual(['new', theirs, members]);
  });
});

/** `reelhost watch` with a real host, on disks that fail, hang, go and come late. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { FaultyDisk, requires, Scope, until } from '@reelhost/fixtures/harness';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { User } from '../../../tests/user.js';

vi.setConfig({ testTimeout: 180_000, hookTimeout: 120_000 });
const COMMAND = ['--', '-i', '{in}', '{out}.flac'];
const WAIT = { timeoutMs: 90_000 };
let user: User;
let scope: Scope;
let sound: Buffer;

const at = (name) => join(user.dir, name);
const mount = (name) => {
  mkdirSync(at(`${name}-files`), { recursive: true });
  return FaultyDisk.mount(scope, { dir: at(name), backing: at(`${name}-files`) });
};

function watch(folder, out, ...flags) {
  const { child, ended } = user.start('watch', folder, '--out', out, '--settle', '100ms', ...flags, ...COMMAND);
  scope.defer('watch', () => void child.kill('SIGKILL'));
  let text = '';
  child.stdout.on('data', (more) => {
    text += more;
  });
  const all = () =>
    text
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  const events = (name) => all().filter(({ event }) => event === name);
  return { ended, events, told: (name) => until(() => events(name).length > 0, WAIT) };
}

describe.runIf(requires('system-ffmpeg'))('a watch', () => {
  beforeAll(() => {
    user = new User();
    sound = execFileSync('ffmpeg', '-v error -f lavfi -i sine=d=10 -f wav -'.split(' '));
  });
  beforeEach(() => {
    scope = new Scope();
  });
  afterEach(() => scope.close());
  afterAll(() => user.leave());

  it('with --once exits if its folder goes during a job', async () => {
    user.write('card/a.wav', sound);
    const endless = '-- -re -stream_loop -1 -i {in} {out}.flac'.split(' ');
    const { child, ended } = user.start(
      'watch',
      'card',
      '--out',
      'card-out',
      '--settle',
      '100ms',
      '--once',
      ...endless,
    );
    await until(() => readdirSync(user.dir).includes('card-out') && readdirSync(at('card-out')).length > 0, WAIT);
    renameSync(at('card'), at('pulled'));
    await until(() => child.exitCode !== null, WAIT);
    const { code, out, err } = await ended;
    await user.run('cancel', /"job":"(\w+)"/.exec(out)[1]);
    expect(code).not.toBe(0);
    expect(out + err).toContain('card no longer exists');
  });

  it('refuses --allow-damaged for a task', async () => {
    const refusal = { code: 2, err: expect.stringContaining('--allow-damaged does not apply to a task') };
    expect(await user.run('watch', '.', '--task', 't', '--allow-damaged')).toMatchObject(refusal);
  });

  describe.runIf(requires('faulty-disk'))('beside a real mount', () => {
    it('goes on while a program has files of a hung share open', async () => {
      const disk = await mount('hung');
      user.write('hung-files/a.wav', sound);
      user.write('local/a.wav', sound);
      const player = user.spawn('sh', '-c', 'exec 3<hung/a.wav 4>>hung/a.wav; echo open >&2; exec sleep 600');
      await player.says('open');
      disk.freeze();
      await watch('local', 'local-out', '--once').told('done');
      expect(readdirSync(at('local-out'))).toEqual(['a.flac']);
    });

    it('with --once fails if its folder is the mount point of a card that is pulled', async () => {
      user.write('slot-files/a.wav', sound);
      const card = await mount('slot');
      const pulled = watch('slot', 'slot-out', '--once', '--settle', '1h');
      await pulled.told('arrived');
      execFileSync('umount', ['--lazy', card.dir]);
      expect(await pulled.ended).toMatchObject({ code: 4, err: expect.stringContaining('slot is no longer mounted') });
    });

    it('rescues a file with --allow-damaged, and neither that flag nor a late mount repeats a file', async () => {
      user.write('disc-files/good.wav', sound);
      const first = await mount('disc');
      expect(await watch('disc', 'disc-out', '--once').ended).toMatchObject({ code: 0 });
      await first.close();
      const rescue = watch('disc', 'disc-out', '--allow-damaged');
      await rescue.told('watching');
      const disk = await mount('disc');
      await disk.fail({ call: 'read', path: /scratched/, nth: 20, lasting: true });
      user.write('disc-files/scratched.wav', sound);
      await rescue.told('idle');
      expect((await disk.heal()).some(({ failed }) => failed)).toBe(true);
      expect(rescue.events('begins')).toMatchObject([{ file: 'scratched.wav' }]);
      expect(readdirSync(at('disc-out')).sort()).toEqual(['good.flac', 'scratched.flac']);
    });

    it('lets no queued encode write into an empty mount point, and takes its file again', async () => {
      user.write('inbox/day/a.wav', sound);
      const disk = await mount('nas');
      await user.ok('pause');
      const { events, told } = watch('inbox', 'nas/done', '--subfolders');
      await told('begins');
      await disk.close();
      await until(() => events('held').some(({ reason }) => reason.includes('nothing is mounted')), WAIT);
      await user.ok('resume');
      const [{ job }] = events('begins');
      await user.run('wait', job);
      expect(await user.job(job)).toMatchObject({ error: { type: 'output_folder' } });
      expect(readdirSync(at('nas'))).toEqual([]);
      await mount('nas');
      await told('done');
      expect(readdirSync(at('nas-files/done/day'))).toEqual(['a.flac']);
    });
  });
});

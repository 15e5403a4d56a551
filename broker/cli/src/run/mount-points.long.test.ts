/** The host and the commands run in private mount namespaces, in which a file of the test covers /etc/fstab. */
import { existsSync, mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { requires, Scope, spawnReelhost, TestFleet, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { User } from '../../tests/user.js';

const ENTER = 'mount --bind fstab /etc/fstab; mount --bind disk mounted; exec reelhost "$@"';
const SOURCE = ['-v', 'error', '-f', 'lavfi', '-i', 'testsrc=d=0.2'];
const user = new User(`[[task]]\nname = "copy"\ncommand = ["cp", "{file}", "{out}"]\nsandbox = true\n`);
const at = (name: string) => join(user.dir, name);
const reelhost = (...args: string[]) =>
  user.spawn('unshare', '--mount', '--propagation', 'private', 'sh', '-ec', ENTER, 'sh', ...args).ended;
const encode = (output: string) => reelhost('run', '--', ...SOURCE, output);
afterAll(() => user.leave(), 90_000);

describe.runIf(requires('root', 'program:unshare'))('a new output folder', { timeout: 120_000 }, () => {
  beforeAll(async () => {
    for (const name of ['plain', 'nas', 'my nas', 'direct', 'disk', 'mounted', 'real', 'in']) mkdirSync(at(name));
    user.write('used/file');
    symlinkSync('real', at('linked'));
    symlinkSync('nas', at('shortcut'));
    const points = ['nas/', 'my\\040nas', 'direct', 'used', 'mounted', 'linked', 'absent'];
    const entries = points.map((name) => ` server:/share\t${at(name)}   nfs noauto 0 0\n`);
    user.write('fstab', `#old ${at('plain')} ext4 defaults 0 0\n/swap none swap sw 0 0\n${entries.join('')}`);
    expect(await encode('in/a.mp4')).toMatchObject({ code: 0 });
  }, 120_000);

  test.each([
    ['an ordinary empty folder', 'plain/films/a.mp4', 'plain/films'],
    ['a mounted empty disk', 'mounted/films/a.mp4', 'disk/films'],
    ['a mount point that holds a file', 'used/films/a.mp4', 'used/films'],
    ['no new folder, as with bare ffmpeg', 'direct/a.mp4', 'direct'],
  ])('works with %s', async (_, output, folder) => {
    expect(await encode(output)).toMatchObject({ code: 0 });
    expect(readdirSync(at(folder))).toEqual(['a.mp4']);
  });

  test.each([
    ['nas/films/2026/a.mp4', 'nas'],
    ['shortcut/films/a.mp4', 'nas'],
    ['my nas/films/a.m3u8', 'my nas'],
    ['real/films/a.mp4', 'real'],
  ])('is refused for %s', async (output, point) => {
    const { code, err } = await encode(output);
    expect([code, readdirSync(at(point))]).toEqual([1, []]);
    expect(err).toContain(`nothing is mounted on ${at(point)}, which /etc/fstab lists`);
  });

  test('is refused if the mount point itself is missing, or if a link leads there', async () => {
    expect((await encode('absent/a.mp4')).err).toContain(`nothing is mounted on ${at('absent')},`);
    symlinkSync('nas/films/a.mp4', at('link.mp4'));
    expect((await reelhost('run', '--', '-y', ...SOURCE, 'link.mp4')).err).toContain('nothing is mounted');
    expect(readdirSync(at('nas'))).toEqual([]);
    expect(readdirSync(user.dir)).not.toContain('absent');
  });

  test('is refused for a watch that has never seen the disk', async () => {
    const { code, err } = await reelhost('watch', 'in', '--out', 'nas/films', '--preset', 'small-720p', '--once');
    expect([code, readdirSync(at('nas'))]).toEqual([2, []]);
    expect(err).toContain('which /etc/fstab lists');
  });

  test.each([
    ['nas', 'nas'],
    ['shortcut', 'nas'],
    ['real', 'real'],
  ])('is refused for a watch if %s is the mount point itself', async (out, point) => {
    const { code, err } = await reelhost('watch', 'in', '--out', out, '--preset', 'small-720p', '--once');
    expect([code, readdirSync(at(point))]).toEqual([2, []]);
    expect(err).toContain(`nothing is mounted on ${at(point)}, which /etc/fstab lists`);
  });

  test.each([
    ['a mounted disk', 'mounted', 'disk'],
    ['a mount point that holds a file', 'used', 'used'],
  ])('is not needed by a watch into %s', async (_, out, folder) => {
    const flags = ['--preset', 'small-720p', '--once', '--settle', '100ms'];
    expect(await reelhost('watch', 'in', '--out', out, ...flags)).toMatchObject({ code: 0 });
    expect(readdirSync(at(folder))).toContain('a.mp4');
  });

  test.runIf(requires('bubblewrap'))('is refused for a task in a sandbox', async () => {
    const copy = (out: string) => reelhost('submit', 'copy', 'file=in/a.mp4', `out=${out}`, '--wait');
    expect(await copy('mounted/copies/a')).toMatchObject({ code: 0 });
    expect((await copy('nas/copies/a')).err).toContain('which /etc/fstab lists');
    expect(readdirSync(at('nas'))).toEqual([]);
  });

  test.each([
    ['a folder', 'mkdir nas/films', 'nas/films/a.mp4'],
    ['the mount point', '', 'nas/a.mp4'],
  ])('is refused if the disk goes while an encode into %s waits for a fleet', async (_, prepare, output) => {
    const [scope, sender] = [new Scope(), new User()];
    onTestFinished(() => sender.leave().finally(() => scope.close()), 90_000);
    const fleet = await TestFleet.start(scope);
    for (const name of ['disk', 'nas']) mkdirSync(join(sender.dir, name));
    sender.write('fstab', `server:/share ${sender.dir}/nas nfs noauto 0 0\n`);
    sender.write('token', fleet.token);
    const script = `mount --bind fstab /etc/fstab; mount --bind disk nas; ${prepare}
      export REELHOST_TOKEN=$(cat token)
      id=$(reelhost run --detach --gateway "$1" -- -i "$2" -c:v libx264 ${output})
      until reelhost status | grep -q 'no runner'; do sleep 0.2; done
      umount --lazy nas; touch unmounted
      reelhost wait "$id" || :
      reelhost stop --wait`;
    const enter = ['--mount', '--propagation', 'private', 'sh', '-ec', script, 'sh', fleet.url, at('in/a.mp4')];
    const { ended } = sender.spawn('unshare', ...enter);
    await until(() => existsSync(join(sender.dir, 'unmounted')), { timeoutMs: 60_000 });
    spawnReelhost(scope, ['up', '--config', join(fleet.stateDir, 'worker.toml')], {
      env: { REELHOST_HOME: fleet.dir },
    });
    const { err } = await ended;
    expect(readdirSync(join(sender.dir, 'nas'), { recursive: true }), err).toEqual([]);
    expect(err).toContain('which /etc/fstab lists');
  });
});

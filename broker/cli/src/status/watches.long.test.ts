/** The watches in `status`, on a real host. */
import { afterAll, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const TASK = '[[task]]\nname = "note"\ncommand = ["true"]\noutputs = []\n';
const watch = (folder: string) => `[[watch]]\nfolder = "~/${folder}"\ntask = "note"\n`;

const user = new User(TASK + watch('a/inbox') + watch('b/inbox'));
afterAll(() => user.leave(), 90_000);

it('lists each running watch with its folder', { timeout: 180_000 }, async () => {
  const listed = async () => (await user.run('status')).out.split('\n').filter((line) => line.startsWith('watch'));
  const lines = [`watch     inbox, ${user.dir}/a/inbox`, `watch     inbox 2, ${user.dir}/b/inbox`];
  user.write('a/inbox/.keep');
  user.write('b/inbox/.keep');
  user.start('up');
  await expect.poll(listed, { timeout: 90_000, interval: 300 }).toEqual(lines);
  user.write('home/config/config.toml', TASK + watch('a/inbox'));
  await user.ok('reload', '--wait');
  expect(await listed()).toEqual([lines[0]]);
  await user.ok('stop', '--now', '--wait');
  expect(await listed()).toEqual([]);
});

/** Pastes the commands that messages suggest into a real shell. */

import { chmodSync, existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { refusingPort } from '@reelhost/fixtures/harness';
import { commandLine } from '@reelhost/protocol/internal';
import { afterAll, expect, it } from 'vitest';
import { User } from '../../tests/user.js';
import { fitted } from './terminal.js';

const ODD = `My "Vid's" $HOME;  (*) \`touch pwned\``;
const user = new User();
afterAll(() => user.leave(), 90_000);

/** The last match of `command` in what reelhost prints, also as a narrow terminal shows it. */
async function adviceOf(command: RegExp, ...args: string[]): Promise<string> {
  const { out, err } = await user.run(...args);
  // A daemon writes log events.
  const lines = `${out}${err}`.split('\n').map((each) => (each.startsWith('{') ? `${JSON.parse(each).reason}` : each));
  const line = lines.findLast((each) => command.test(each)) ?? expect.fail(out + err);
  const [advice = ''] = command.exec(line) ?? [];
  expect(fitted(line, { isTTY: true, columns: 40 })).toContain(advice);
  return advice;
}

const paste = (command: string) => user.spawn('sh', '-c', command).ended;
/** The arguments that the shell gives to `reelhost`. */
const wordsOf = async (command: string): Promise<string[]> =>
  (await paste(`reelhost() { printf '%s\\0' "$@"; }; ${command}`)).out.split('\0').slice(0, -1);

it.each([ODD, 'Vidéos/2024_a-b'])('the advice to watch the folder %s names that folder', async (folder) => {
  user.write(`${folder}/film.mov`);
  const advice = await adviceOf(/reelhost watch .*/, 'run', '--preset', 'web-1080p', folder);
  expect(await wordsOf(advice)).toEqual(['watch', folder, '--once', '--out', 'FOLDER', '--preset', 'web-1080p']);
  expect(advice.includes("'")).toBe(folder === ODD);
});

it('the advice to watch a folder that begins with a dash does not make it a flag', async () => {
  user.write('-new/film.mov');
  const advice = await adviceOf(/reelhost watch .*/, 'run', '--preset', 'web-1080p', '--', '-new');
  expect((await wordsOf(advice)).slice(0, 2)).toEqual(['watch', './-new']);
});

it('the advice to protect a configuration repairs it', async () => {
  const file = join(user.dir, ODD, 'config.toml');
  user.write(`${ODD}/config.toml`, '[commands]\n');
  chmodSync(file, 0o666);
  expect(await paste(await adviceOf(/chmod go-w .*/, 'up', '--check', '-c', file))).toMatchObject({ code: 0 });
  expect(statSync(file).mode & 0o777).toBe(0o644);
  expect(existsSync(join(user.dir, 'pwned'))).toBe(false);
});

it("the bridge's advice makes its key, and then protects it", async () => {
  const key = join(user.dir, `${ODD}.pem`);
  const bridge = [
    'bridge',
    '--gateway',
    `wss://127.0.0.1:${await refusingPort()}`,
    '--device-id',
    'one',
    '--device-key',
    key,
  ];
  await paste(await adviceOf(/reelhost device init .*/, ...bridge));
  chmodSync(key, 0o644);
  await paste(await adviceOf(/chmod 600 .*/, ...bridge));
  expect(statSync(key).mode & 0o777).toBe(0o600);
});

it('a shell reads any words back from their command line', async () => {
  const words = [ODD, '', '~', '#', 'a\\b', '!!', '{a,b}', 'http://[::1]:80', 'a&b|c<d>e'];
  expect(await wordsOf(`reelhost ${commandLine(words)}`)).toEqual(words);
  const controls = ["a\n'b\\\t", '\u001b[2J\u0085'];
  const { out } = await user.spawn('bash', '-c', `printf '%s\\0' ${commandLine(controls)}`).ended;
  expect(out.split('\0')).toEqual([...controls, '']);
});

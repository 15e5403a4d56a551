import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { User } from '../../tests/user.js';

const ENCODE = 'run -- -v error -f lavfi -i testsrc=d=0.2';
const WATCH = 'watch ~/in --preset small-720p --once --settle 1s --out';
const user = new User('[[task]]\nname = "where"\ncommand = ["pwd"]\n');
/** `$BAD` is "café" in Latin-1. */
const sh = (script: string) => user.spawn('sh', '-ec', `BAD=$(printf 'caf\\351'); ${script}`).ended;
const hasTwin = () => existsSync(join(user.dir, 'caf\ufffd'));
afterAll(() => user.leave(), 90_000);

describe.runIf(requires('linux'))('a name that is not UTF-8', { timeout: 120_000 }, () => {
  beforeAll(async () => {
    const links = 'ln -s "$BAD" link; ln -s "$BAD/a.mp4" link.mp4';
    expect(await sh(`mkdir "$BAD"; ${links}; reelhost ${ENCODE} in/a.mp4`)).toMatchObject({ code: 0 });
  }, 120_000);

  test.each(['jobs', 'status', 'report --out ~/day.html', `${WATCH} ~/out`])(
    'does not matter to %s, which does not use the current folder',
    async (command) => {
      expect(await sh(`cd "$BAD"; reelhost ${command}`)).toMatchObject({ code: 0 });
    },
  );

  test('is not confused with a name that contains U+FFFD', async () => {
    const script = `mkdir 'a\ufffd'; cd 'a\ufffd'; reelhost ${ENCODE} a.mp4; reelhost ${WATCH} 'b\ufffd'`;
    expect(await sh(script)).toMatchObject({ code: 0 });
    expect(readdirSync(join(user.dir, 'a\ufffd')).sort()).toEqual(['a.mp4', 'b\ufffd']);
  });

  test.each([
    `${ENCODE} a.mp4`,
    `${WATCH} out`,
    'submit where',
    'submit -- true',
    'schedules add --every 1d where',
    'report',
    'device init --out key.pem',
  ])('is refused as the current folder of %s', async (command) => {
    const { code, err } = await sh(`cd "$BAD"; reelhost ${command}`);
    expect(err).toContain('the name of the current folder is not UTF-8');
    expect([code, hasTwin()]).toEqual([2, false]);
  });

  test.each([`${WATCH} "$BAD"`, `${WATCH} link`, 'report --out "$BAD"', `${ENCODE} -y link.mp4`])(
    'is refused as the output of %s',
    async (command) => {
      const { code, err } = await sh(`reelhost ${command}`);
      expect(err).toContain('is not UTF-8');
      expect([code === 0, hasTwin()]).toEqual([false, false]);
    },
  );
});

import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { addFnmTarget } from './fnm-path.js';

const dir = mkdtempSync(join(tmpdir(), 'rh-fnm-'));
afterAll(() => rmSync(dir, { recursive: true }));
mkdirSync(join(dir, 'v22'));
symlinkSync(join(dir, 'v22'), join(dir, 'default'));
symlinkSync(join(dir, 'default'), join(dir, 'shell'));

it.each([
  ['follows the link, and is not resolved further', '~/shell', '/a:~/shell/bin:/b', '/a:~/shell/bin:~/default/bin:/b'],
  ['precedes an older one after fnm use', '~/shell', '~/shell/bin:~/v20/bin', '~/shell/bin:~/default/bin:~/v20/bin'],
  ['is inserted once', '~/shell', '~/shell/bin:~/default/bin', '~/shell/bin:~/default/bin'],
  ['is left out if the link is gone', '~/gone', '~/gone/bin:/b', '~/gone/bin:/b'],
  ['is left out if the link is not on PATH', '~/shell', '/a::/b', '/a::/b'],
  ['is left out without fnm', undefined, '~/shell/bin', '~/shell/bin'],
  ['creates no PATH', '~/shell', undefined, undefined],
])("the target of fnm's link %s", (_, ...paths) => {
  const [link, before, after] = paths.map((path) => path?.replaceAll('~', dir));
  const env = { FNM_MULTISHELL_PATH: link, PATH: before };
  addFnmTarget(env);
  expect(env.PATH).toBe(after);
});

import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { expect, onTestFinished, test } from 'vitest';
import { installationOf } from './installation.js';

const [SCRIPT, BINARY] = ['#!/bin/sh\n', '\x7fELF'];

test.each([
  ['a script on a data disk', 'data', SCRIPT, 'lib/a.sh', 'share/tax library/book libreoffice/letter conf/key'],
  ['a binary on a data disk', 'data', BINARY, '', 'share/tax share/man/photo'],
  ['a script with data', 'data', SCRIPT, 'share/tool/a share/tool-1.2/a share/fonts/a', 'share/tool-invoices/a'],
  ['a venv', 'env', SCRIPT, 'pyvenv.cfg lib64/a share/jupyter/a', 'library/book'],
  ['conda', 'env', SCRIPT, 'lib/a libexec/a share/tessdata/a', 'conda-meta/history etc/key'],
  ['nvm', 'v22.1.0', BINARY, 'lib/node_modules/a share/doc/a', 'conf/key'],
  ['make install', 'software', SCRIPT, 'share/man/man1/a share/other/a', 'src/a'],
  ['an unpacked release', 'tool-1.2-linux', SCRIPT, 'libs/a libtool.so.1 share/a', 'conf/key'],
  ['a JDK', 'jdk', BINARY, 'lib/jvm.cfg conf/security/java.security', 'notes'],
  ['~/.local', 'home/.local', SCRIPT, 'lib/python3/a', 'share/tool/token share/keyrings/a'],
  ['~/.local after make install', 'home/.local', BINARY, 'lib/pkgconfig/a', 'share/tool/token share/keyrings/a'],
])('the prefix of %s shows only what belongs to the program', async (_, name, program, shown, hidden) => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'reelhost-prefix-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const at = (file: string) => join(root, name, file);
  const files = `${shown} ${hidden}`.trim().split(' ');
  for (const file of ['bin/tool', ...files]) {
    mkdirSync(dirname(at(file)), { recursive: true });
    writeFileSync(at(file), program, { mode: 0o755 });
  }
  const { routes } = await installationOf('tool', at('bin'), join(root, 'home'));
  expect(files.filter((file) => routes.some(({ real }) => isWithin(at(file), real))).join(' ')).toBe(shown);
});

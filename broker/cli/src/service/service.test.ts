import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { persistentNode } from './service.js';

test.each([
  ['snap/node/10245', 'snap/node/current'],
  ['var/lib/snapd/snap/node/x1', 'var/lib/snapd/snap/node/current'],
  ['Cellar/node/22.14.0', 'opt/node'],
])('the service names the Node in %s by the link %s, if that exists', (version, link) => {
  const root = mkdtempSync(join(tmpdir(), 'rh-node-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const node = join(root, version, 'bin/node');
  for (const path of [node, join(root, link)]) mkdirSync(dirname(path), { recursive: true });
  writeFileSync(node, '');
  expect(persistentNode(node)).toBe(node);
  symlinkSync(join(root, version), join(root, link));
  expect(persistentNode(node)).toBe(join(root, link, 'bin/node'));
});

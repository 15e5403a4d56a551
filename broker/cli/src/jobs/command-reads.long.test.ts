import { expect } from 'vitest';
import { test } from '../../tests/owner.js';

test('jobs counts the commands beyond its rows without reading their files', async ({ owner }) => {
  owner.write('lines', Array.from({ length: 20 }, (_, at) => `${at}\n`).join(''));
  await owner.up('[[task]]\nname = "t"\ncommand = ["true"]\n');
  await owner.ok('pause');
  const ids = (await owner.ok('submit', '--batch', 'lines', '--', 'echo', '{}')).split('\n');
  owner.write(
    'log-reads.cjs',
    `const fs = require('node:fs');
    const { openSync } = fs;
    fs.openSync = (path, ...rest) => {
      if (String(path).endsWith('.command')) console.error('read', path);
      return openSync(path, ...rest);
    };`,
  );
  const command = ['NODE_OPTIONS=--require ./log-reads.cjs', 'reelhost', 'jobs', '--limit', '1'];
  const { out, err } = await owner.spawn('env', ...command).ended;
  expect(out).toContain('20 jobs: 20 waiting');
  // The list itself reads a few jobs beyond its row.
  const read = ids.filter((id) => err.includes(id));
  expect(read.length).toBeGreaterThan(0);
  expect(read.length).toBeLessThan(5);
});

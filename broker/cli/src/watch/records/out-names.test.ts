import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { dir } from '../../../tests/host.js';
import { WatchMemory } from './memory.js';
import { OutNames } from './out-names.js';

const open = () => new OutNames(join(dir, 'claims'));
const claim = (names, name, folder = '/in') => names.claim(`${folder}/${name}`, name);

it('gives no two files one name, whatever their case, folder or watch, and keeps each name', () => {
  const watches = [open(), open()];
  const files = ['a.pdf', 'a-docx.txt', 'a.docx', 'A.PDF', 'a', 'sub/a.pdf', 'Sub/a.txt', 'é.a', 'e\u0301.b'];
  const names = ['a', 'a-docx', 'a-docx-2', 'A-PDF', 'a-2', 'sub/a', 'Sub/a-txt', 'é', 'e\u0301-b'];
  expect(files.map((file, at) => claim(watches[at % 2], file))).toEqual(names);
  appendFileSync(join(dir, 'claims'), '\n{"file":"/cut');
  expect(claim(watches[0], 'a.pdf', '/other')).toBe('a-pdf-2');
  expect(files.toReversed().map((file) => claim(open(), file))).toEqual(names.toReversed());
});

it('leaves the name of an earlier release to the file whose result has it', () => {
  const memos = [
    ['a.pdf', 'done'],
    ['a.txt', 'done'],
    ['a.pdf', 'done'],
    ['a.odt', 'failed'],
  ];
  writeFileSync(join(dir, 'memory'), memos.map(([name, state]) => JSON.stringify({ name, state })).join('\n'));
  const names = open();
  names.adopt(new WatchMemory(join(dir, 'memory'), false).names().map((name) => ({ file: `/in/${name}`, name })));
  expect(['a.new', 'a.txt', 'a.odt', 'a.pdf'].map((name) => claim(names, name))).toEqual([
    'a-new',
    'a-txt',
    'a-odt',
    'a',
  ]);
});

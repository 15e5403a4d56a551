import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { dir } from '../../../tests/host.js';
import { OutNames } from '../records/out-names.js';
import { claimForMarks } from './marked-names.js';
import { ResultNames } from './result-names.js';

const open = (): OutNames => new OutNames(join(dir, 'claims'));

/** Marks the files beside these results, and returns the `{out}` that a later watch gives each of them. */
function mark(files: string[], results: string[]): string[] {
  for (const path of results.map((name) => join(dir, 'out', name))) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, '');
  }
  const marked = files.map((name) => ({ name, path: `/in/${name}` }));
  claimForMarks(marked, open(), new ResultNames(join(dir, 'out')));
  return marked.map(({ path, name }) => open().claim(path, name));
}

it.each([
  ['a.pdf', 'a.txt', 'a'],
  ['a.pdf a-trailer.pdf a-2.pdf', 'a.txt a-trailer.txt a-2.txt a-pdf.txt.~1~', 'a a-trailer a-2'],
  ['x/a.pdf y/a.docx', 'x/a.txt y/a.txt a-pdf.txt', 'x/a y/a'],
  ['a.pdf A.docx', 'a.txt', 'a-pdf A-docx'],
  ['a.pdf a.docx', 'a.txt a-docx.txt', 'a-pdf a-docx-2'],
  ['x/a.pdf', 'x/a.txt x/A-PDF/page.png x/a-pdf-2.tar.gz', 'x/a-pdf-3'],
  ['a.pdf', 'a.txt a-pdf-2.txt', 'a-pdf'],
  ['a-pdf.doc a.pdf', 'a.txt a-pdf.txt', 'a-pdf-doc a-pdf-2'],
  ['a.pdf a.docx a-pdf.doc', 'a.txt', 'a-pdf-2 a-docx a-pdf'],
  ['a a.pdf', 'a.txt a-2.txt', 'a-3 a-pdf'],
])('--mark-done gives the files %j beside the results %j the names %j', (files, results, outs) => {
  expect(mark(files.split(' '), results.split(' ')).join(' ')).toBe(outs);
});

it('a file of --mark-done keeps its {out}, and does not take that of another path', () => {
  open().claim('/in/a.pdf', 'a.pdf');
  open().claim('/old/b.pdf', 'b.pdf');
  expect(mark(['a.pdf', 'a.docx', 'b.pdf'], ['a.txt', 'a-pdf.txt', 'b.txt'])).toEqual(['a', 'a-docx', 'b-pdf']);
});

it('no further file gets a name that may hold the result of a file of --mark-done', () => {
  mark(['a.pdf'], ['a.txt', 'a-pdf.txt']);
  const further = ['a.odt', 'a-pdf.odt'].map((name) => open().claim(`/in/${name}`, name));
  expect([...further, open().claim('/other/a.pdf', 'a.pdf')]).toEqual(['a-odt', 'a-pdf-odt', 'a-pdf-3']);
});

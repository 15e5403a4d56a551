import { expect, test } from 'vitest';
import { editText, readChanges } from './edit-file.js';

const JOBS = [
  { id: 'aaaaaaaa1', argv: ['echo', 'a\r\nb\u2028'] },
  { id: 'bbbbbbbb1', argv: ['ehco', 'é '] },
];
const TEXT = editText(JOBS);
const read = (saved, jobs = JOBS) => readChanges(Buffer.from(saved), jobs, () => null);

test.each([
  ['as it is', (text) => text],
  ['with a BOM', (text) => `\ufeff${text}`],
  ['with CRLF', (text) => text.replaceAll('\n', '\r\n')],
  ['without a final newline', (text) => text.trimEnd()],
  ['with blanks and empty lines', (text) => text.replaceAll('\n', ' \t\n\n  ')],
])('a file that is saved %s has only the changes that were typed', (_, save) => {
  expect(read(save(TEXT))).toEqual([]);
  expect(read(save(TEXT.replace('ehco', 'echo')))).toEqual([{ job: JOBS[1], argv: ['echo', 'é '] }]);
});

test('deleted lines and other quotes change nothing', () => {
  expect(read('')).toEqual([]);
  expect(read('bbbbbbbb "ehco" é\\ ')).toEqual([]);
});

test('each line that cannot be read is named', () => {
  expect(() => read("aaaaaaaa\ncccccccc ls\nbbbbbbbb ls\nbbbbbbbb1 ls\nls '")).toThrow(
    /^line 1: it has no program.*\nline 2: it does not begin.*\nline 4: .* has a line already.*\nline 5: a quote/,
  );
  expect(() => read(Buffer.from(TEXT, 'latin1'))).toThrow('not UTF-8');
});

test('ids are whole if their beginnings are the same', () => {
  const twins = [JOBS[0], { id: 'aaaaaaaa2', argv: ['ls'] }];
  expect(read(editText(twins).replace('2 ls', '2 pwd'), twins)).toEqual([{ job: twins[1], argv: ['pwd'] }]);
  expect(() => read('aaaaaaaa pwd', twins)).toThrow('does not begin with the id');
});

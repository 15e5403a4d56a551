import { expect, it } from 'vitest';
import { outputRows } from './output-text.js';

it.each([
  ['colours and cursor movement', '\x1b[2J\x1b[31mred\x1b[0m\x1b[1A\x1b(B!\n', ['red!']],
  ['titles, links and the clipboard', '\x1b]0;title\x07a\x1b]8;;http://x\x1b\\b\x1b]52;c;eA==\x07', ['ab']],
  ['C1 controls and bidi overrides', 'a\u009b\u202eb\x07\x08', ['ab']],
  ['a redrawn progress bar', ' 10%\r 99%\r100%\r\nnext\r', ['100%', 'next']],
  ['tabs and empty lines', '\na\tb\n\n', ['', 'a       b', '']],
  ['several tabs', 'a\t\tb', ['a         ', '      b']],
  ['a tab after wide characters', '日本\tb', ['日本    b']],
  ['wide characters', 'x日本語日本語', ['x日本語日', '本語']],
])('shows %s as inert text', (_name, text, rows) => {
  expect(outputRows(text, 10, 5)).toEqual(rows);
});

it('keeps the last rows', () => {
  expect(outputRows(`one\n${'a'.repeat(100_000)}bc\nend`, 10, 2)).toEqual(['bc', 'end']);
});

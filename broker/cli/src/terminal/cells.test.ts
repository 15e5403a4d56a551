import { expect, it } from 'vitest';
import { cellsOf, firstCells, lastCells } from './cells.js';
import { printable } from './terminal.js';

// The widths are those of `wc -L` in a UTF-8 locale.
it.each([
  ['plain', 5],
  ['日本語', 6],
  ['한글', 4],
  ['ｆｕｌｌ', 8],
  ['e\u0301', 1],
  ['🎬', 2],
  ['🇩🇪', 2],
  ['█░─…→', 5],
])('measures %s as %i cells', (text, cells) => {
  expect(cellsOf(text)).toBe(cells);
});

it('never splits a wide character or a surrogate pair', () => {
  expect([firstCells('a🎬🎬', 4), lastCells('🎬🎬a', 4), printable('日本語', 5)]).toEqual(['a🎬', '🎬a', '日本']);
});

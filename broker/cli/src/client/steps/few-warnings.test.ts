import { expect, test } from 'vitest';
import { fewWarnings } from './few-warnings.js';

test('a hundred warnings of one kind take a few lines, and hide no other kind', () => {
  const many = Array.from({ length: 100 }, (_, at) => ({ label: `j${at}`, text: `not sent back: ${at}.log` }));
  const saved = ['x', 'y'].map((label) => ({ label, text: 'changed after the job was submitted: a' }));
  expect(fewWarnings([...many, ...saved])).toEqual([
    'warning: j0: not sent back: 0.log',
    'warning: j1: not sent back: 1.log',
    'warning: x and 1 more: changed after the job was submitted: a',
    'warning: 98 more warnings about files that stayed behind; see: reelhost logs --since 24h',
  ]);
});

import { expect, it } from 'vitest';
import { RenderProgress, withoutProgress } from './render-progress.js';

it('reads stages and frames, also from half lines', () => {
  const progress = new RenderProgress();
  expect(progress.feed('Bundling 50%\nBund')).toEqual({ stage: 'bundle', percent: 5, detail: '50 %' });
  expect(progress.feed('ling 100%\nGetting composition\n')).toEqual({ stage: 'bundle', percent: 10, detail: '100 %' });
  const rendered = progress.feed('Rendered 30/60, time remaining: 2s\n');
  expect(rendered).toEqual({ stage: 'render', percent: 45, detail: 'frame 30 of 60' });
  expect(progress.feed('Encoded 60/60\n')).toEqual({ stage: 'encode', percent: 95, detail: 'frame 60 of 60' });
});

it('never decreases, and does not count a repeated line as progress', () => {
  const progress = new RenderProgress();
  progress.feed('Rendered 60/60\n');
  expect(progress.feed('Bundling 1%\n')?.percent).toBe(80);
  expect(progress.feed('Bundling 1%\n')).toBeUndefined();
});

it('stays bounded whatever a project prints', () => {
  const progress = new RenderProgress();
  for (let count = 0; count < 1_000; count += 1) progress.feed('9'.repeat(10_000));
  expect(progress.feed('\nRendered 5/0\n')?.percent).toBe(80);
  expect(progress.feed(`Rendered 1/${'9'.repeat(30)}\n`)).toBeUndefined();
  expect(progress.feed(`Rendered 1/2, time remaining: ${'a'.repeat(500)}\n`)).toBeUndefined();
});

it('keeps an error that is printed between progress lines', () => {
  const printed = 'Bundling 100%\nRendered 4/60, time remaining: 27s\n\nError: title is not defined\n at Main.tsx:2';
  expect(withoutProgress(printed)).toBe('Error: title is not defined\n at Main.tsx:2');
});

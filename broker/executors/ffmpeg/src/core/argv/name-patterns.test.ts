import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { checkArgv } from './check.js';
import { memorySession } from './memory-session.test-kit.js';
import {
  globPattern,
  maybe,
  NamePattern,
  NUMBER,
  numberPattern,
  outputPattern,
  templatePieces,
} from './name-patterns.js';

describe('a name pattern', () => {
  it.each([
    [globPattern('f*_?.png'), ['f_1.png', 'frame__é.png', 'f*_?.png'], ['f_.png', 'f_12.png', 'xf_1.png', 'f_1.png~']],
    [numberPattern('%%f%03d.png'), ['%f001.png', '%f-12.png'], ['%f.png', '%f1a.png', 'f1.png']],
    [
      new NamePattern('log', maybe('-', NUMBER), '.log'),
      ['log.log', 'log-0.log', 'log--1.log'],
      ['log-.log', 'log0.log'],
    ],
    [new NamePattern(...templatePieces('a/$number$_%v.m4s')), ['a/1_x.m4s', 'a/_.m4s'], ['a/1/_x.m4s', 'a/1x.m4s']],
  ])('matches the names it stands for (%#)', (pattern, matching, others) => {
    for (const name of matching) expect(pattern?.test(name), name).toBe(true);
    for (const name of others) expect(pattern?.test(name), name).toBe(false);
  });

  it('matches what a regular expression would, for every glob', () => {
    const text = fc.string({ unit: fc.constantFrom('a', 'b', '*', '?', '😀'), maxLength: 8 });
    fc.assert(
      fc.property(text, text, (glob, name) => {
        const source = [...glob].map((c) => (c === '*' ? '.*' : c === '?' ? '.' : c)).join('');
        expect(globPattern(glob).test(name)).toBe(new RegExp(`^${source}$`, 'u').test(name));
      }),
      { numRuns: 2_000 },
    );
  });

  it('is compared in time proportional to its length, however many blanks it has', () => {
    const name = `${'a'.repeat(240)}.png`;
    const files = memorySession({ [name]: '\u0089PNG\0' });
    const glob = checkArgv({
      tool: 'ffmpeg',
      argv: ['-pattern_type', 'glob', '-i', `${'a*'.repeat(100)}b.png`, 'out.mp4'],
      files,
      version: '7.1',
    });
    expect(glob).toMatchObject({ rule: 'path.missing' });
    const template = outputPattern(`${'%v'.repeat(100)}b.png`, 'v');
    expect(template.ok && template.pattern?.test(name)).toBe(false);
  });
});

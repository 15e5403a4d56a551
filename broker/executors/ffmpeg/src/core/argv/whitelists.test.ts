import fc from 'fast-check';
import { expect, it } from 'vitest';
import { checkArgv } from './check.js';
import { MEDIA_DEMUXERS } from './format-policy.js';
import { memorySession } from './memory-session.test-kit.js';

const files = memorySession({ 'a.mp4': '', 'l.txt': 'file a.mp4\n' });
const check = (line, local = undefined, tool = 'ffmpeg') =>
  checkArgv({ tool, argv: line.split(' '), files, version: '7.1', local });
const lists = (verdict) => verdict.rebuild().filter((_, at, argv) => /^-\w+_whitelist$/.test(argv[at - 1]));
const ALL = MEDIA_DEMUXERS.join(',');

it.each([
  ['-protocol_whitelist file -format_whitelist mp4,jpegls_pipe -i a.mp4', ['file', 'mp4,jpegls_pipe']],
  ['-format_whitelist wav,unheard_of -i a.mp4 -i a.mp4', ['file,pipe', 'wav', 'file,pipe', ALL]],
  ['-format_whitelist wav -format_whitelist mov -i a.mp4', ['file,pipe', 'mov']],
  ['-format_whitelist wav,mov -f mp4 -i a.mp4', ['file,pipe', 'mov']],
  ['-format_whitelist wav -f mp4 -i a.mp4', ['file,pipe', 'none']],
  ['-protocol_whitelist file,concat -f concat -safe 0 -i l.txt', ['file', `concat,${ALL}`]],
  ['-format_whitelist concat,mov -f concat -i l.txt', ['file,pipe', 'concat,mov']],
])('%s runs with the names that are on both lists', (inputs, expected) => {
  expect(lists(check(`${inputs} o.mp4`))).toEqual(expected);
});

it('ffprobe takes the lists on either side of its input', () => {
  const verdict = check('-protocol_whitelist file a.mp4 -format_whitelist mov', undefined, 'ffprobe');
  expect(lists(verdict)).toEqual(['file', 'mov']);
});

it.each([
  ['-protocol_whitelist file,http -protocol_whitelist file -i a.mp4 o.mp4', 'option.whitelist'],
  ['-format_whitelist mov,hls -i a.mp4 o.mp4', 'option.whitelist'],
  ['-format_whitelist mov,concat -i a.mp4 o.mp4', 'option.whitelist'],
  ['-i a.mp4 -protocol_whitelist file o.mp4', 'option.place'],
])('a session refuses %s', (line, rule) => {
  expect(check(line)).toMatchObject({ rule });
});

it('a whitelist in the argv never adds a protocol or format to an input', () => {
  const names = fc.array(fc.constantFrom(...'file pipe fd concat crypto http ALL -file mov hls nut lavfi '.split(' ')));
  const narrows = fc.property(names, names, fc.constantFrom(undefined, 'typed'), (protocols, formats, local) => {
    const verdict = check(`-protocol_whitelist ${protocols} -format_whitelist ${formats} -i a.mp4 o.mp4`, local);
    if (verdict.verdict === 'deny') return local === undefined;
    const own = lists(check('-i a.mp4 o.mp4', local)).map((list) => [...list.split(','), 'none']);
    return lists(verdict).every((list, at) => list.split(',').every((name) => own[at].includes(name)));
  });
  fc.assert(narrows, { seed: 1, numRuns: 300 });
});

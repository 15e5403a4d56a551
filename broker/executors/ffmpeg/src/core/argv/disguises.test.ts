/** Inputs that look harmless to a check which reads them otherwise than ffmpeg does, or reads only a part. */
import { expect, it } from 'vitest';
import { checkArgv } from './check.js';
import { type MemoryEntries, memorySession } from './memory-session.test-kit.js';
import { MAX_WORD_BYTES } from './words.js';

const MEDIA = '\0\0\0\x20ftypisom';
const PLAYLIST = '#EXTM3U\n';
/** An ID3v2.4 tag with two bytes of content. Flag 0x10 announces a footer of ten bytes. */
const id3 = (flags: string) => `ID3\x04\0${flags}\0\0\0\x02\0\0`;

function rule(line: string, entries: MemoryEntries, files = memorySession({ 'in.mp4': MEDIA, ...entries })): string {
  const verdict = checkArgv({ tool: 'ffmpeg', argv: line.split(' '), files, version: '7.1.5' });
  return verdict.verdict === 'deny' ? verdict.rule : 'allowed';
}

it.each([
  ['a tag', id3('\0')],
  ['two tags', id3('\0').repeat(2)],
  ['a tag with a footer', `${id3('\x10')}3DI\x04\0\x10\0\0\0\x02`],
  ['a tag that is longer than the first read', `ID3\x04\0\0\0\0\x40\0${'\0'.repeat(8_192)}`],
])('refuses a playlist behind %s', (_, tag) => {
  expect(rule('-i a.mp3 o.mkv', { 'a.mp3': tag + PLAYLIST })).toBe('content.playlist');
  expect(rule('-i a.mp3 o.mkv', { 'a.mp3': tag + MEDIA })).toBe('allowed');
});

it('refuses a playlist that was first named as data', () => {
  const line = '-f lavfi -i color,drawtext=textfile=a -i a o.mkv';
  expect([PLAYLIST, MEDIA].map((a) => rule(line, { a }))).toEqual(['content.playlist', 'allowed']);
});

it.each(['\n', '\r', '\r\n'])('checks the second line of a list after %j', (end) => {
  expect(rule('-f concat -i list o.mkv', { list: `file in.mp4${end}file ../x` })).toMatch(/^path\./);
  expect(rule('-f concat -i list o.mkv', { list: `#${end}option safe 0${end}file in.mp4` })).toBe('list.option');
});

it('refuses a list with a line beyond the part that is read', () => {
  const list = `file in.mp4\n#${'x'.repeat(1_048_576)}\nfile ../x`;
  expect(rule('-f concat -i list o.mkv', { list })).toBe('content.long');
});

it('checks an input as the format of its last -f', () => {
  expect(rule('-f mov -f concat -i list o.mkv', { list: 'file ../x' })).toMatch(/^path\./);
});

it.each(['-i p%d.png', '-pattern_type glob -i p*.png'])('refuses a link among the later pictures of %s', (input) => {
  expect(rule(`${input} o.mkv`, { 'p1.png': MEDIA, 'p2.png': MEDIA })).toBe('allowed');
  expect(rule(`${input} o.mkv`, { 'p1.png': MEDIA, 'p2.png': 'link:/x' })).toBe('path.symlink');
});

it('refuses an output that has the inode of an input under another name', () => {
  const files = memorySession({ 'in.mp4': MEDIA, 'IN~1.MP4': MEDIA });
  const facts = (path: string) => files.facts(path === 'IN~1.MP4' ? 'in.mp4' : path);
  expect(rule('-i in.mp4 -y IN~1.MP4', {}, files)).toBe('allowed');
  expect(rule('-i in.mp4 -y IN~1.MP4', {}, { ...files, facts })).toBe('output.is-input');
});

it('measures a word in bytes, not in characters', () => {
  const title = `ab=${'é'.repeat(MAX_WORD_BYTES / 2 - 2)}x`;
  expect(rule(`-i in.mp4 -metadata ${title} o.mkv`, {})).not.toBe('argv.bytes');
  expect(rule(`-i in.mp4 -metadata ${title}x o.mkv`, {})).toBe('argv.bytes');
});

it.each(['-i p.y o.mkv', '-i p%d.y o.mkv', '-i in.mp4 o.y'])(
  'refuses %s, which would also open .u and .v files',
  (line) => {
    expect(rule(line, { 'p.y': MEDIA, 'p1.y': MEDIA })).toBe('path.planes');
  },
);

it.each([
  [MEDIA, 'allowed'],
  ['link:/x', 'path.symlink'],
  ['linked:', 'path.hardlink'],
  ['special:', 'path.special'],
])('checks a font that is named only by its folder (%j)', (font, expected) => {
  const entries = { 'a.ass': '[Script Info]\n', 'fonts/a.ttf': MEDIA, 'fonts/b.ttf': font };
  expect(rule('-i in.mp4 -vf ass=a.ass:fontsdir=fonts o.mkv', entries)).toBe(expected);
});

/** The lines are those of ffmpeg 5.1 and 9. */
import { expect, it } from 'vitest';
import { type CommandFile, FileErrors } from './file-errors.js';

const FILES: CommandFile[] = [
  { role: 'input', name: 'pipe:0', kind: 'media' },
  { role: 'input', name: 'é.mkv', kind: 'media' },
  { role: 'input', name: 'list.txt', kind: 'concat' },
  { role: 'output', name: 'pipe:1', kind: 'file' },
  { role: 'output', name: 'out.mp4', kind: 'file' },
  { role: 'output', name: 'a.ts|pipe:1', kind: 'file' },
  { role: 'output', name: 'a.m3u8', kind: 'hls' },
];
const INVALID = 'Invalid data found when processing input';

function scan(log: string) {
  const errors = new FileErrors(FILES);
  for (const byte of Buffer.from(`${log}\n`)) errors.feed(Buffer.of(byte));
  return { read: errors.reads[0], write: errors.write };
}

it.each([
  ['frame=   12 fps=0.0 speed=1x    \ré.mkv: Input/output error', 'é.mkv', 'EIO'],
  ['[error] é.mkv: Stale file handle', 'é.mkv', 'ESTALE'],
  ['[in#1 @ 0x557d5a3e4500] Error opening input: Software caused connection abort', 'é.mkv', 'ECONNABORTED'],
  ['04:27:05.120 [in#2/concat @ 0x555a3434b540] [error] Error during demuxing: Host is down', 'list.txt', 'EHOSTDOWN'],
  ['  Stream #0:0Error during demuxing: Transport endpoint is not connected', 'é.mkv', 'ENOTCONN'],
  ['list.txt: corrupt input packet in stream 0\nlist.txt: Input/output error', 'list.txt', 'EIO'],
])('finds the read error in %j', (log, name, code) => {
  expect(scan(log)).toMatchObject({ read: { name, code }, write: undefined });
});

it.each([
  ['Error writing trailer of out.mp4: Illegal seek', undefined],
  ['[error] Error closing file out.mp4: Input/output error', 'EIO'],
  ['[out#1/mp4 @ 0x55c394c590c0] Error closing file: Operation not permitted', undefined],
  ['Could not write header for output file #1 (incorrect codec parameters ?): Host is down', 'EHOSTDOWN'],
])('finds the write error in %j', (log, code) => {
  expect(scan(log)).toMatchObject({ read: undefined, write: { name: 'out.mp4', code } });
});

it.each([
  '    title           : é.mkv: Input/output error',
  '[info]     title           : Error during demuxing: Input/output error',
  '                    : Error closing file out.mp4: Input/output error',
  'é.mkv: Invalid data found when processing input',
  'list.txt: Invalid data found when processing input\nlist.txt: Input/output error',
  'pipe:0: Input/output error',
  '[in#0/wv @ 0x559333e7c500] Error during demuxing: Input/output error',
  'Error while decoding stream #1:0: Input/output error',
  'Error writing trailer of pipe:1: Broken pipe',
  'Error writing trailer of a.ts|pipe:1: Broken pipe',
  '[out#0/nut @ 0x55c3e1f62600] Error closing file: Broken pipe',
])('finds nothing in %j', (log) => {
  expect(scan(log)).toEqual({ read: undefined, write: undefined });
});

it.each([
  ['a.mp4|b.ts', 'Illegal seek', 'Illegal seek'],
  ['[onfail=ignore]a.mp4|b.ts', 'Illegal seek', undefined],
  ['[f=nut]pipe:1|b.ts', 'Broken pipe', undefined],
])('decides whether the failed first target of %s is a write error', (name, reason, found) => {
  const errors = new FileErrors([{ role: 'output', name, kind: 'file' }]);
  errors.feed(Buffer.from(`[tee @ 0x5630c099c840] Slave muxer #0 failed: ${reason}, continuing with 1/2 slaves.\n`));
  expect(errors.write?.reason).toBe(found);
});

it.each([
  [`Error writing trailer of a.m3u8: ${INVALID}`, undefined],
  [`Error writing trailer of a.m3u8: ${INVALID}\nError writing trailer of out.mp4: ${INVALID}`, INVALID],
  [`Error closing file a.m3u8: ${INVALID}`, INVALID],
  ['Error writing trailer of a.m3u8: Invalid argument', 'Invalid argument'],
  [`av_interleaved_write_frame(): Host is down\nError writing trailer of a.m3u8: ${INVALID}`, 'Host is down'],
])('excuses only the broken last packet of HLS in %j', (log, reason) => {
  expect(scan(log).write?.reason).toBe(reason);
});

import { describe, expect, it } from 'vitest';
import { isDiskFull } from './disk-full.js';

const FULL = 'No space left on device';

describe('a full disk', () => {
  it.each([
    `av_interleaved_write_frame(): ${FULL}`,
    `Error writing trailer of out.mp4: ${FULL}`,
    `Could not write header for output file #0 (incorrect codec parameters ?): ${FULL}`,
    `frames/0001.png: ${FULL}`,
    `[mp4 @ 0x55d1] Error muxing a packet: File too large`,
    `[vost#0:0/libx264 @ 0x55d1] Error submitting a packet to the muxer: ${FULL}`,
    `[out#0/mp4 @ 0x55d1] Task finished with error code: -28 (${FULL})`,
    `[out#0/mp4 @ 0x55d1] Terminating thread with return code -28 (${FULL})`,
    'av_interleaved_write_frame(): Disk quota exceeded',
  ])('is recognised in the log line %j', (line) => {
    expect(isDiskFull(1, `Press [q] to stop\n${line}\nConversion failed!\n`)).toBe(true);
  });

  it.each([
    `    title           : ${FULL}`,
    `  Metadata:\n    comment         : Error writing trailer of out.mp4: ${FULL}`,
    `                    : av_interleaved_write_frame(): ${FULL}`,
    `[Parsed_subtitles_0 @ 0x55d1] fontselect: (${FULL}, 400, 0) -> DejaVuSans`,
    `[Parsed_metadata_0 @ 0x55d1] title: ${FULL}`,
    `${FULL}.mp4: Invalid data found when processing input`,
    `Error opening input file ${FULL}.mp4.`,
  ])('is not inferred from text of the media: %j', (line) => {
    expect(isDiskFull(1, `${line}\nConversion failed!\n`)).toBe(false);
  });

  it.each([
    [153, true],
    [228, true],
    [229, true],
    [1, false],
    [137, false],
  ])('exit code %i: %s', (code, full) => {
    expect(isDiskFull(code, '')).toBe(full);
  });
});

/** Makes and measures test media with the system's ffmpeg. */
import { execFileSync } from 'node:child_process';

/** Runs ffmpeg in a folder. The command is split at spaces. */
export function ffmpeg(cwd: string, command: string, ...more: string[]): Buffer {
  return execFileSync('ffmpeg', ['-v', 'error', '-y', ...command.split(' '), ...more], {
    cwd,
    maxBuffer: 64 << 20,
    stdio: 'pipe',
  });
}

/** Returns ffprobe's JSON for a file, with its packet counts. */
export function inspect(file: string, ...more: string[]) {
  const show = '-v error -of json -show_format -show_streams -show_chapters -count_packets'.split(' ');
  return JSON.parse(execFileSync('ffprobe', [...show, ...more, file], { encoding: 'utf8' }));
}

/** Returns the first frame as `count` RGB samples from left to right, read as BT.709 with limited range. */
export function colours(file: string, count = 1): number[] {
  const rgb = `scale=${count}:1:flags=neighbor,format=yuv444p,scale=in_color_matrix=bt709:in_range=tv,format=rgb24`;
  return [...ffmpeg('/', '-i', file, '-vf', rgb, ...'-frames:v 1 -f rawvideo -'.split(' '))];
}

/**
 * Measures interlacing artefacts: the difference between adjacent lines, divided by that between lines two apart. A
 * result above 1 means that the video shows combing.
 */
export function combing(file: string, width: number): number {
  const luma = ffmpeg('/', '-i', file, ...'-pix_fmt gray -f rawvideo -'.split(' '));
  const apart = (lines: number) =>
    luma.reduce((sum, value, at) => sum + Math.abs(value - (luma[at + lines * width] ?? value)), 0);
  return apart(1) / apart(2);
}

/** Returns the length of the decoded audio, whatever its timestamps say. */
export function audioSeconds(file: string): number {
  return ffmpeg('/', '-i', file, ...'-ac 1 -ar 1000 -f u8 -'.split(' ')).length / 1000;
}

/** Runs once before a suite. It fixes the environment, and sets an ffmpeg and ffprobe for a machine without them. */
import { fixEnvironment } from '../fixtures/harness/environment.js';
import { embeddedFfmpeg } from '../fixtures/media/embedded-ffmpeg.js';

export async function setup(): Promise<() => void> {
  const removeFolder = fixEnvironment();
  const programs = await embeddedFfmpeg();
  process.env['REELHOST_FFMPEG'] = programs.ffmpeg;
  process.env['REELHOST_FFPROBE'] = programs.ffprobe;
  if (programs.origin === 'embedded') {
    process.stderr.write(`tests use the embedded ffmpeg ${programs.version} (${programs.reason})\n`);
  }
  return removeFolder;
}

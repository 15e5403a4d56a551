import { expect, it } from 'vitest';
import { onlyMeasures } from './measuring.js';

it.each([
  ['-i in.mp4 -vn -af silencedetect=noise=-35dB:d=0.4 -f null -', true],
  ["-i in.mp4 -an -vf select='gt(scene,0.25)',showinfo -f null -", true],
  ['-i in.mp4 -filter_complex [0:a]ebur128[x] -map [x] -f null -', true],
  ['-i in.mp4 out.mp4', false],
  ['-i in.mp4 out.mp4 -f null -', false],
  ['-i in.mp4 -pass 1 -c:v libx264 -f null -', false],
  // These filters write files, the first one without being told.
  ['-i in.mp4 -vf vidstabdetect -f null -', false],
  ['-i in.mp4 -vf signalstats,metadata=print:file=a.txt -f null -', false],
  ["-i in.mp4 -vf select='1',vidstabdetect -f null -", false],
])('%s leaves no file: %s', (line, expected) => {
  expect(onlyMeasures(line.split(' '))).toBe(expected);
});

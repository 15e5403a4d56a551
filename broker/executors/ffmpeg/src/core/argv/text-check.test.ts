import { expect, test } from 'vitest';
import { checkText } from './text-check.js';

const ruleOf = (line: string) => checkText(line.split(' '))?.rule;

test.for([
  ["-i a.mp4 -vf subtitles=it's.srt b.mp4", 'graph.syntax'],
  ['-i a.mp4 -filter_complex [0:v b.mp4', 'graph.syntax'],
  ["-f lavfi -i sine=d='1 b.wav", 'graph.syntax'],
  ['-i a.mp4 -vf subtitles=later.srt,scael=2:2 b.mp4', 'filter.unknown'],
  ['-i a.mp4 -vf scale=wdth=2 b.mp4', 'filter.option-unknown'],
  ['-i a.mp4 -crff 20 b.mp4', 'option.unknown'],
  ['-i a.mp4 b.mp4 -crf', 'argv.value-missing'],
  ['-i a.mp4 b.mp5', 'muxer.extension'],
])('refuses %s', ([line, rule]) => {
  expect(ruleOf(line)).toBe(rule);
});

test.for([
  '-i /elsewhere/12:30.mov -vf subtitles=../later.srt:fontsdir=/fonts ../out/b.MP4',
  '-i a.mp4 -filter_complex_script later.txt b.mp4',
  '-i a.mp4 -vf movie=/100%*.png[m];[in][m]overlay b.mp4',
  '-f concat -safe 0 -i list.txt -c copy -f mpegts -',
  '-i a.mp4 -pass 1 -passlogfile /tmp/é:1 -f null /dev/null',
  '-i a.mp4 -c:v libx265 -x265-params pass=1:stats=/tmp/x.log -f tee a.mkv|b.ts',
  '-hide_banner -h encoder=libx264',
  '--help',
])('leaves %s to the executor', (line) => {
  expect(ruleOf(line)).toBeUndefined();
});

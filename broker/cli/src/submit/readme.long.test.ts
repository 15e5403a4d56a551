/** The README's examples for one host, typed in their order. The test installs only what the README does. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { DocReader, docBlocks, requires, Scope, until, writeNvidiaSmi } from '@reelhost/fixtures/harness';
import { expect, onTestFinished, test } from 'vitest';

/** Notes each start. The first one runs until it is killed, however slowly the reader types, and the others end at once. */
const SLEEP = `#!/bin/sh
echo "$1" >> ~/starts
if mkdir ~/first 2>/dev/null; then exec /bin/sleep 600; fi
`;

// Without a sandbox, `watch` rightly warns.
test.runIf(requires('program:tmux', 'python', 'system-ffmpeg', 'bubblewrap')).each([
  ['with a stand-in for a GPU', true],
  ['without a GPU', false],
])(
  'each example prints what the README shows, %s',
  async (_, hasGpu) => {
    const scope = new Scope();
    onTestFinished(() => scope.close(), 300_000);
    const reader = await DocReader.create(scope, {
      // The size depends on the build of ffmpeg.
      show: (printed) => printed.replace(/is done: \d+ kB/, 'is done: 38 kB'),
    });
    writeFileSync(reader.path('~/bin/sleep'), SLEEP, { mode: 0o700 });
    writeFileSync(reader.path('~/starts'), '');
    if (hasGpu) writeNvidiaSmi(reader.path('~/bin/nvidia-smi'));
    const starts = () => readFileSync(reader.path('~/starts'), 'utf8').split('\n').filter(Boolean);
    const withoutGpu = (text: string) =>
      text
        .replace(' --uses gpu', '')
        .replace(/waiting for resource gpu.*/g, 'waiting for a free command slot ([commands] concurrency)');

    for (const block of docBlocks('README.md')) {
      if (block.text.includes('kill -9')) {
        await until(() => existsSync(reader.path('~/first')), { timeoutMs: 60_000 });
        expect(starts()).toEqual(['5']);
      }
      await reader.read({ ...block, text: hasGpu ? block.text : withoutGpu(block.text) });
    }

    // Only the interrupted job has started twice.
    expect(starts().sort()).toEqual(['5', '5', '6', '7']);
    const frames = '-v error -count_packets -show_entries stream=codec_name,nb_read_packets -of csv=p=0';
    const video = reader.path('~/try/done/clip.mp4');
    expect(execFileSync('ffprobe', [...frames.split(' '), video], { encoding: 'utf8' })).toMatch(/^h264,25/);
  },
  600_000,
);

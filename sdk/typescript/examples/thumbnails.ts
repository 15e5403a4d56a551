/**
 * Adds the op `thumbnails` to the media sessions of a gateway: a strip of small pictures of a video, as one JPEG. All
 * other ops stay with the ffmpeg executor, which works in the same directory.
 */
import { createExecutor, task } from '@reelhost/sdk';
import { z } from 'zod';

/** The media is untrusted: no network, and no playlist that names other files. */
const SAFELY = ['-v', 'error', '-protocol_whitelist', 'file', '-format_whitelist', 'mov,matroska'];

const thumbnails = task({
  idempotent: true,
  parse: z.object({ path: z.string(), output: z.string(), count: z.int().min(1).max(20).default(8) }).parse,
  async run({ path, output, count }, { workspace, run, progress }) {
    const video = await workspace.input(path);
    const strip = await workspace.output(output);
    const probe = ['ffprobe', ...SAFELY, '-show_entries', 'format=duration', '-of', 'csv=p=0', video.relative];
    const seconds = Number((await run(probe)).stdout);
    progress({ stage: 'drawing', detail: `${count} frames of ${seconds} s` });
    const filter = `fps=${count}/${seconds},scale=160:-2,tile=${count}x1`;
    await run(['ffmpeg', '-y', ...SAFELY, '-i', video.relative, '-vf', filter, '-frames:v', '1', strip.relative]);
    return { path: strip.relative };
  },
});

await createExecutor({ ops: { 'video.compile': { thumbnails } } }).run();

/** Declares the options that this executor adds to those of every session executor. */
import { anyText, type OptionTable, oneOf, UsageError } from '@reelhost/session-ops/options';

export const OPTIONS = {
  ffmpeg: { value: 'PATH', help: 'the ffmpeg to run (default: REELHOST_FFMPEG, then PATH)', read: anyText },
  ffprobe: { value: 'PATH', help: 'the ffprobe to run (default: REELHOST_FFPROBE, then PATH)', read: anyText },
  gpu: {
    value: 'WHO',
    help: `who may encode on the GPU: off; local: your own jobs; all: those of a gateway too`,
    initial: 'off',
    read: oneOf('off', 'local', 'all'),
  },
  'gpu-device': {
    value: 'NODE',
    help: 'its render node (default: the first that suits the encoder)',
    read: (text) => {
      if (/^\/dev\/dri\/renderD\d{1,4}$/.test(text)) return text;
      throw new UsageError(`must be a render node such as /dev/dri/renderD128, not "${text}"`);
    },
  },
  sandbox: {
    value: 'MODE',
    help: `required: serve nothing without a sandbox that passes its self-test;
auto: run without one if none works; off (default: REELHOST_SANDBOX, then auto)`,
    initial: 'auto',
    variable: 'REELHOST_SANDBOX',
    read: oneOf('auto', 'required', 'off'),
  },
} as const satisfies OptionTable;

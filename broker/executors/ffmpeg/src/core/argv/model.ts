/** Defines the parsed form of an accepted argv. The argv that runs is rebuilt from this model alone. */
import { utf8Bytes } from '@reelhost/sdk/unicode';
import { withUpload } from '../gpu.js';
import type { InputKind, OutputKind } from './format-policy.js';
import { isGraphOption, MAX_ARGUMENT_BYTES } from './graph-options.js';
import type { Whitelists } from './whitelists.js';

/** An accepted option. `words` are the arguments that ffmpeg receives for it. */
export type ModelOption = { words: readonly string[]; name: string };

/** An input: its own options and how it is opened. */
export type ModelInput = Whitelists & {
  name: string;
  kind: InputKind;
  options: readonly ModelOption[];
};

/**
 * An output and its options. `kind` says whether `name` is one file or a template for several. `durationUs` is the
 * value of its -t or -to in microseconds.
 */
export type ModelOutput = {
  name: string;
  kind: OutputKind;
  muxer: string;
  options: readonly ModelOption[];
  durationUs: number | undefined;
};

/**
 * An accepted command. `stdout` is `used` when a filter prints to standard output, which then cannot carry progress.
 */
export type CommandModel = {
  tool: 'ffmpeg' | 'ffprobe';
  global: readonly ModelOption[];
  /** Inputs and outputs in the order of argv. */
  files: readonly (({ role: 'input' } & ModelInput) | ({ role: 'output' } & ModelOutput))[];
  /** Options after the last output, which ffmpeg ignores with a warning. Local jobs only. */
  trailing?: readonly ModelOption[];
  stdout: 'free' | 'used';
  /** How many filters of all graphs may start threads of their own; see thread-share.ts. */
  scalers: number;
};

/**
 * What the executor adds to an argv. `progress` is where ffmpeg reports progress, and `true` means `pipe:1`, unless
 * standard output is in use. `vaapiDevice` and `qsvDevice` are the device nodes for those encoders. `inFile` returns
 * the words that replace a graph option when the command line has no space for the graph.
 */
export type RebuildOptions = {
  progress?: boolean | string;
  vaapiDevice?: string | undefined;
  qsvDevice?: string | undefined;
  inFile?(option: string, graph: string): readonly string[];
};

/** Builds the argv to run from the model, without the program's name. */
export function rebuildArgv(model: CommandModel, options: RebuildOptions = {}): string[] {
  const words = model.tool === 'ffmpeg' ? ['-nostdin', '-hide_banner'] : ['-hide_banner'];
  const skipped = new Set(['nostdin', 'hide_banner']);
  const target = options.progress === true ? 'pipe:1' : options.progress;
  const reportsProgress =
    model.tool === 'ffmpeg' && typeof target === 'string' && !(target === 'pipe:1' && model.stdout === 'used');
  if (reportsProgress) {
    words.push('-progress', target);
    skipped.add('progress');
  }
  const { vaapiDevice, qsvDevice } = options;
  // Name the GPU devices, because ffmpeg's own search stops at the first device node that the sandbox hides. VAAPI's
  // device comes last, because the `hwupload` filter uses the last device named.
  if (qsvDevice !== undefined) words.push('-qsv_device', qsvDevice);
  if (vaapiDevice !== undefined) words.push('-vaapi_device', vaapiDevice);
  let graphBytesLeft = MAX_ARGUMENT_BYTES;
  const add = ({ name, words: own }: ModelOption): void => {
    if (skipped.has(name)) return;
    const [option = '', value = ''] = own;
    const bytes = isGraphOption(option) ? utf8Bytes(value) : 0;
    const fits = bytes <= graphBytesLeft;
    if (fits) graphBytesLeft -= bytes;
    words.push(...(fits ? own : (options.inFile?.(option, value) ?? own)));
  };
  for (const option of model.global) add(option);
  for (const file of model.files) {
    const own = file.role === 'output' && vaapiDevice !== undefined ? withUpload(file) : file.options;
    for (const option of own) add(option);
    if (file.role === 'input') {
      words.push('-protocol_whitelist', file.protocolWhitelist, '-format_whitelist', file.formatWhitelist);
      words.push('-i', file.name);
    } else words.push(file.name);
  }
  for (const option of model.trailing ?? []) add(option);
  return words;
}

/**
 * Decides which encoders of an accepted argv need a GPU, and adds the filters that VAAPI needs.
 *
 * A device string of ffmpeg is code: it can open files, connect, and load programs. So an argv may name an encoder, and
 * never a device. The executor writes the device itself, when it rebuilds the argv.
 */
import type { Problem } from './argv/verdict.js';

// These types repeat parts of argv/model.ts, which cannot be imported here because it imports this file.
type ModelOption = { words: readonly string[]; name: string };
type ModelFile = { role: 'input' | 'output'; options: readonly ModelOption[] };
type CommandModel = { global: readonly ModelOption[]; files: readonly ModelFile[] };

/** The owner's GPU settings: which jobs may use the GPU (`for`), and which render node they use (`device`). */
export interface GpuSettings {
  readonly for: 'off' | 'local' | 'all';
  readonly device: string | undefined;
}

/** The interfaces to encoders on graphics processors. */
export const GPU_KINDS = ['nvenc', 'vaapi', 'qsv', 'amf', 'videotoolbox'] as const;
export type GpuKind = (typeof GPU_KINDS)[number];

/** The filters that upload frames to the GPU. Frames that are already there pass unchanged. */
export const UPLOAD = 'format=nv12|vaapi,hwupload';
const DEEP_UPLOAD = 'format=p010le|vaapi,hwupload';

const ENCODER = /_(nvenc|vaapi|qsv|amf|videotoolbox)$/;
const SOFTWARE_ENCODERS: ReadonlyMap<string, string> = new Map([
  ['hevc', 'libx265'],
  ['av1', 'libsvtav1'],
  ['vp8', 'libvpx'],
  ['vp9', 'libvpx-vp9'],
  ['prores', 'prores_ks'],
  ['mjpeg', 'mjpeg'],
  ['mpeg2', 'mpeg2video'],
  ['mpeg4', 'mpeg4'],
  ['h263', 'h263'],
]);
const CODER_OPTIONS: ReadonlySet<string> = new Set(['c', 'codec', 'vcodec']);
const COMPLEX: ReadonlySet<string> = new Set(
  'filter_complex lavfi filter_complex_script /filter_complex /lavfi'.split(' '),
);
/** Matches each spelling of the option that sets an output's video filters. */
const VIDEO_FILTERS = /^-(?:vf|filter:v(?::\d+)?)$/;

/** Returns the GPU interface that an encoder needs, or undefined for any other encoder. */
export function gpuKindOf(encoder: string): GpuKind | undefined {
  return ENCODER.exec(encoder)?.[1] as GpuKind | undefined;
}

/** Returns the usual CPU encoder for the format of a hardware encoder. */
export function softwareEncoderFor(encoder: string): string {
  return SOFTWARE_ENCODERS.get(encoder.split('_')[0] ?? '') ?? 'libx264';
}

/** Returns the GPU interfaces that the encoders of an argv need. */
export function gpuKindsOf(model: CommandModel): GpuKind[] {
  return [...new Set(model.files.flatMap((file) => (file.role === 'output' ? kindsOf(file) : [])))];
}

/** The encoders of an argv that need a GPU. */
export function gpuEncodersOf(model: CommandModel): string[] {
  const names = model.files.flatMap((file) => (file.role === 'output' ? codersOf(file) : []));
  return names.filter((name) => gpuKindOf(name) !== undefined);
}

function kindsOf(file: Pick<ModelFile, 'options'>): GpuKind[] {
  return codersOf(file).flatMap((name) => gpuKindOf(name) ?? []);
}

function codersOf({ options }: Pick<ModelFile, 'options'>): string[] {
  return options.filter(({ name }) => CODER_OPTIONS.has(name)).map(({ words }) => words[1] ?? '');
}

/** Returns why VAAPI's upload filters cannot be added to this argv, or undefined. */
export function vaapiProblem(model: CommandModel): Problem | undefined {
  if (!gpuKindsOf(model).includes('vaapi') || !model.global.some(({ name }) => COMPLEX.has(name))) return undefined;
  return { rule: 'gpu.graph', message: 'a VAAPI encoder takes no -filter_complex; write its filters as -vf' };
}

/**
 * Returns an output's options, with the upload filters appended to its video filters if it uses a VAAPI encoder. The
 * user's filters cannot swallow the appended text, because the validator has refused unclosed quotes.
 */
export function withUpload(output: Pick<ModelFile, 'options'>): readonly ModelOption[] {
  if (!kindsOf(output).includes('vaapi')) return output.options;
  const isDeep = output.options.some(({ name, words }) => name === 'pix_fmt' && /10|p010/.test(words[1] ?? ''));
  const upload = isDeep ? DEEP_UPLOAD : UPLOAD;
  // Drop -pix_fmt, because the encoder takes the device's own pixel format.
  const options = output.options.filter(({ name }) => name !== 'pix_fmt');
  if (!options.some(isVideoFilter)) return [...options, { name: 'vf', words: ['-vf', upload] }];
  return options.map((option) =>
    isVideoFilter(option) ? { ...option, words: [option.words[0] ?? '', `${option.words[1]},${upload}`] } : option,
  );
}

function isVideoFilter({ words }: ModelOption): boolean {
  return VIDEO_FILTERS.test(words[0] ?? '');
}

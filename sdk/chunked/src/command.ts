/**
 * Parses an ffmpeg command line. A command with an option that is not listed here is not chunked, so an unknown option
 * is never misread.
 */
import { NotChunkable } from './not-chunkable.js';

export type Container = 'mp4' | 'mov' | 'mkv' | 'webm';

/** `-c:v:0 libx264` has the name `c` and the specifier `v:0`. */
export interface Option {
  readonly name: string;
  readonly specifier: string;
  readonly value: string;
}

export interface Command {
  readonly input: string;
  readonly output: string;
  readonly container: Container;
  readonly options: readonly Option[];
}

const names = (text: string): ReadonlySet<string> => new Set(text.split(/\s+/));
const ENCODER = 'c filter b q profile flags threads strict';

export const VIDEO_OPTIONS = names(`${ENCODER} crf qp preset tune level pix_fmt s aspect sws_flags g keyint_min bf refs
  sc_threshold aq-mode rc-lookahead x264-params x265-params svtav1-params cpu-used speed deadline row-mt tiles tile-columns
  tile-rows lossless vendor bits_per_mb colorspace color_primaries color_trc color_range chroma_sample_location
  x264opts aom-params qmin qmax qcomp coder trellis subq me_method me_range b_strategy b-pyramid aq-strength psy-rd deblock
  a53cc quality usage auto-alt-ref lag-in-frames frame-parallel alpha_bits quant_mat fps_mode r enc_time_base bsf`);
export const AUDIO_OPTIONS =
  names(`${ENCODER} ar ac sample_fmt channel_layout ch_layout compression_level vbr application
  cutoff mapping_family aac_coder aac_pns frame_duration dialnorm`);
/**
 * The muxer's options. The command that joins the chunks takes them unchanged, because its streams have the same order
 * as in an unchunked encode.
 */
export const MUXER_OPTIONS =
  names(`movflags brand tag metadata map_metadata map_chapters attach timecode write_tmcd strict
  max_muxing_queue_size max_interleave_delta default_mode reserve_index_space cues_to_front`);
const OTHER_OPTIONS = names('map disposition f');
const SWITCHES = names('an sn dn');
const IGNORED_SWITCHES = names('y n hide_banner nostdin stats nostats');
const IGNORED_OPTIONS = names('v loglevel stats_period');

const ALIASES = new Map(
  Object.entries({
    ...{ codec: 'c', vcodec: 'c:v', acodec: 'c:a', scodec: 'c:s', vf: 'filter:v', af: 'filter:a' },
    ...{ vb: 'b:v', ab: 'b:a', qscale: 'q', aq: 'q:a', vtag: 'tag:v', vsync: 'fps_mode' },
  }),
);
/** The options that ffmpeg applies only to video when they have no stream specifier. */
const VIDEO_BY_DEFAULT = names('b q profile');
const CONTAINERS = new Map<string, Container>([
  ['mp4', 'mp4'],
  ['m4v', 'mp4'],
  ['mov', 'mov'],
  ['mkv', 'mkv'],
  ['matroska', 'mkv'],
  ['webm', 'webm'],
]);
const NO_FILE = /^(?:-$|\/dev\/|(?:pipe|fd|concat|subfile):|[a-z]{2,10}:\/\/)/;

/** Parses the words after `ffmpeg`. @throws NotChunkable */
export function readCommand(argv: readonly string[]): Command {
  const [inputs, outputs, options]: [string[], string[], Option[]] = [[], [], []];
  for (let at = 0; at < argv.length; at += 1) {
    const word = argv[at] ?? '';
    if (!word.startsWith('-') || word === '-') {
      outputs.push(word);
      continue;
    }
    const [typed = '', ...suffix] = word.slice(1).split(':');
    const [name = '', ...implied] = (ALIASES.get(typed) ?? typed).split(':');
    if (IGNORED_SWITCHES.has(name)) continue;
    if (!SWITCHES.has(name)) at += 1;
    const value = SWITCHES.has(name) ? '' : (argv[at] ?? '');
    if (IGNORED_OPTIONS.has(name)) continue;
    if (outputs.length > 0) throw new NotChunkable(`${word} follows an output`);
    // Ignore the decoder's thread count, because it does not change any frame.
    if (name === 'threads' && inputs.length === 0) continue;
    if (word === '-i') inputs.push(value);
    else if (inputs.length === 0) throw new NotChunkable(`the input option ${word} cannot be applied to chunks`);
    else if ([VIDEO_OPTIONS, AUDIO_OPTIONS, MUXER_OPTIONS, OTHER_OPTIONS, SWITCHES].some((known) => known.has(name))) {
      const specifier = implied[0] ?? (suffix.join(':') || (VIDEO_BY_DEFAULT.has(name) ? 'v' : ''));
      options.push({ name, specifier, value });
    } else throw new NotChunkable(`the option ${word} cannot be applied to chunks`);
  }
  // Refuse a `rotate` tag, because the result could differ from an unchunked encode. The join copies the video, and
  // ffmpeg applies the tag to a copied video, but only some releases apply it to an encoded one.
  const turn = options.find(({ name, value }) => name === 'metadata' && /^rotate=(?!0?$)/i.test(value));
  if (turn !== undefined) throw new NotChunkable(`-metadata ${turn.value} cannot be applied to chunks`);
  const [input, output] = [onlyFile(inputs, 'input'), onlyFile(outputs, 'output')];
  const format = options.findLast(({ name }) => name === 'f')?.value ?? output.slice(output.lastIndexOf('.') + 1);
  const container = CONTAINERS.get(format.toLowerCase());
  if (container === undefined) throw new NotChunkable('the output is not MP4, MOV, Matroska or WebM');
  return { input, output, container, options };
}

function onlyFile(files: readonly string[], role: string): string {
  const [file] = files;
  if (file === undefined || files.length > 1) throw new NotChunkable(`the command has ${files.length} ${role}s`);
  if (NO_FILE.test(file)) throw new NotChunkable(`the ${role} is not a file`);
  return file;
}

/**
 * Checks the value of one option, and returns the arguments that ffmpeg receives for it. A filter script is passed as
 * its text instead of its file name, so that ffmpeg runs exactly the text that was checked, even in versions without
 * the script options.
 */

import { MAX_GRAPH_CHARACTERS } from '@reelhost/media/filtergraph';
import { softwareEncoderFor } from '../gpu.js';
import { checkAvOption } from './av-options.js';
import { bsfProblem } from './bsf-check.js';
import type { GivenOption } from './command-line.js';
import { decodeUtf8 } from './concat-list.js';
import { encoderParamsProblem } from './encoder-params.js';
import { checkGraph, type GraphContext } from './filter-check.js';
import { demuxerProblem, outputKind } from './format-policy.js';
import { STATS_PARAMETER, STREAM_OUTPUTS } from './local-policy.js';
import type { ModelOption } from './model.js';
import type { SpecialValue } from './option-policy.js';
import { passLogProblem } from './output-check.js';
import { DECODERS, ENCODERS } from './tables/names.js';
import { VALUE_TYPES, type ValueType, valueProblem } from './value-types.js';
import { type Denial, denial, type Problem } from './verdict.js';

/** The state of one argv's validation. `stdout` becomes true when a filter prints to standard output. */
export type OptionContext = GraphContext & { tool: 'ffmpeg' | 'ffprobe'; stdout: boolean };

/** Whether an option is global, or belongs to an input or an output. */
export type OptionPosition = 'global' | 'input' | 'output';

/**
 * Additional allowed encoders and decoders, which the generated tables may lack because they need another platform's
 * hardware or an optional library.
 */
const MORE_CODERS = new Set(
  (
    'h264_videotoolbox hevc_videotoolbox prores_videotoolbox aac_at alac_at mp3_at h264_amf hevc_amf av1_amf h264_mf hevc_mf av1_mf aac_mf mp3_mf h264_nvenc hevc_nvenc av1_nvenc libfdk_aac libopenh264 libkvazaar libvvenc liboapv ' +
    'libx262 libxavs2 libilbc libjxl libjxl_anim librav1e libsvtav1 libaom-av1 libvpx libvpx-vp9 libdav1d h264_cuvid hevc_cuvid av1_cuvid vp9_cuvid vp8_cuvid mjpeg_cuvid mpeg4_cuvid vc1_cuvid mpeg2_cuvid'
  ).split(' '),
);
const KNOWN_ENCODERS = new Set(ENCODERS);
const KNOWN_DECODERS = new Set(DECODERS);
/** Codec names such as `h264`, which -c accepts in place of the name of an encoder or decoder such as `libx264`. */
const CODEC_NAMES = new Set(
  'h264 hevc h265 vp8 vp9 av1 mpeg4 mpeg2video theora aac mp3 opus vorbis flac ac3 eac3 alac dts webvtt subrip ass mov_text png mjpeg gif webp prores dnxhd ffv1 rawvideo text jpeg2000 tiff bmp dvd_subtitle hdmv_pgs_subtitle dvb_subtitle eia_608'.split(
    ' ',
  ),
);
/** Matches the coders that open a device themselves, as on a Raspberry Pi. */
const DEVICE_CODERS = /_(omx|v4l2m2m)$/;
const REFUSED_CODERS = /^(libgme|vapoursynth|librsvg)$/;

/** Checks an option, and returns the arguments that ffmpeg receives for it, or a denial. */
export function checkOption(
  option: GivenOption,
  position: OptionPosition,
  context: OptionContext,
): ModelOption | Denial {
  const { name, value, index, rule } = option;
  const word = `-${name}${option.specifier === '' ? '' : `:${option.specifier}`}`;
  if (value === undefined) return { name, words: [word] };
  const refused = (problem: Problem): Denial =>
    denial({ ...problem, message: `${word}: ${problem.message}` }, index + 1, value);
  const demanding = context.demand.option(name, value);
  if (demanding !== undefined) return refused(demanding);
  if (rule === 'av') {
    const verdict = checkAvOption(name, value);
    if (verdict === undefined)
      return refused({ rule: 'option.unknown', message: 'the option is not allowed; leave it out' });
    if (!verdict.ok) return refused(verdict.problem);
    if (verdict.named !== undefined && position !== 'output')
      return refused({
        rule: 'option.place',
        message: 'the option belongs to an output; put it before the name of the output',
      });
    return { name, words: [word, value] };
  }
  if (rule.arity === 0) return { name, words: [word] };
  if (rule.value in VALUE_TYPES) {
    // Skip the pattern check in a local job, because ffmpeg itself rejects bad values. The exception is
    // -hwaccel_device, whose value could name a file instead of a device number.
    if (context.paths.local !== undefined && rule.value !== 'index') return { name, words: [word, value] };
    const problem = valueProblem(rule.value as ValueType, value);
    return problem === undefined ? { name, words: [word, value] } : refused(problem);
  }
  return checkSpecial(rule.value as SpecialValue, option, word, value, position, context, refused);
}

function checkSpecial(
  kind: SpecialValue,
  option: GivenOption,
  word: string,
  value: string,
  position: OptionPosition,
  context: OptionContext,
  refused: (problem: Problem) => Denial,
): ModelOption | Denial {
  const { name } = option;
  switch (kind) {
    case 'read-file': {
      const problem = context.paths.input(value, 'data');
      return problem === undefined ? { name, words: [word, value] } : refused(problem);
    }
    case 'write-file': {
      const problem = STREAM_OUTPUTS.has(value) ? undefined : context.paths.output(value);
      return problem === undefined ? { name, words: [word, value] } : refused(problem);
    }
    case 'params-with-stats': {
      let problem = encoderParamsProblem(name, value.replace(STATS_PARAMETER, ''));
      for (const [, log = ''] of value.matchAll(STATS_PARAMETER)) problem ??= context.paths.output(log);
      return problem === undefined ? { name, words: [word, value] } : refused(problem);
    }
    case 'format': {
      if (context.paths.local !== undefined && value === (position === 'output' ? 'tee' : 'hls'))
        return { name, words: [word, value] };
      if (position === 'output') {
        const kindOf = outputKind(value, '');
        return kindOf.ok ? { name, words: [word, value] } : refused(kindOf.problem);
      }
      const problem = value === 'concat' || value === 'lavfi' ? undefined : demuxerProblem(value);
      return problem === undefined ? { name, words: [word, value] } : refused(problem);
    }
    case 'codec': {
      if (DEVICE_CODERS.test(value)) {
        const hint = position === 'output' ? `use ${softwareEncoderFor(value)}` : 'leave the option out';
        return refused({ rule: 'codec.unknown', message: `"${value}" needs a device that the sandbox lacks; ${hint}` });
      }
      const known = position === 'output' ? KNOWN_ENCODERS : KNOWN_DECODERS;
      const good =
        (value === 'copy' && position === 'output') ||
        ((context.paths.local !== undefined || known.has(value) || MORE_CODERS.has(value) || CODEC_NAMES.has(value)) &&
          !REFUSED_CODERS.test(value));
      return good
        ? { name, words: [word, value] }
        : refused({
            rule: 'codec.unknown',
            message: `"${value}" is no known ${position === 'output' ? 'encoder; use one such as libx264 or aac, or "copy"' : 'decoder; leave the option out'}`,
          });
    }
    case 'graph': {
      const graph = checkGraph(value, context);
      if (!graph.ok) return refused(graph.problem);
      context.stdout ||= graph.stdout;
      return { name, words: [word, graph.text] };
    }
    case 'graph-script': {
      const content = context.paths.content(value, MAX_GRAPH_CHARACTERS);
      if (!content.ok) return refused(content.problem);
      const text = decodeUtf8(content.bytes);
      if (text.includes('\0') || text.includes('\ufffd'))
        return refused({ rule: 'graph.syntax', message: `"${value}" is not text in UTF-8; save it as UTF-8` });
      const graph = checkGraph(text, context);
      if (!graph.ok) return refused({ ...graph.problem, message: `in "${value}": ${graph.problem.message}` });
      context.stdout ||= graph.stdout;
      return {
        name,
        words: [
          name === 'filter_complex_script'
            ? '-filter_complex'
            : word.replace(/^-(filter_script|\/)/, (from) => (from === '-/' ? '-' : '-filter')),
          graph.text,
        ],
      };
    }
    case 'whitelist':
      // Drop an input's whitelist option here, because whitelists.ts builds the input's whitelists. A local job may put
      // one before an output, where it can only restrict ffmpeg.
      if (position === 'input') return { name, words: [] };
      return context.paths.local === undefined
        ? refused({ rule: 'option.place', message: 'the option belongs to an input; put it before -i' })
        : { name, words: [word, value] };
    case 'bsf': {
      const problem = bsfProblem(value);
      return problem === undefined ? { name, words: [word, value] } : refused(problem);
    }
    case 'passlog': {
      const problem = passLogProblem(value, context.paths);
      return problem === undefined ? { name, words: [word, value] } : refused(problem);
    }
  }
}

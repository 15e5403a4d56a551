/** Turns a preset, a probe result and an ffmpeg's capabilities into a command, its notices and what it must produce. */
import { type Capabilities, offers } from '../capabilities.js';
import { fileArgument } from '../file-argument.js';
import { MediaError } from '../media-error.js';
import type { Notice } from '../notice.js';
import { PRESETS, type Preset } from '../presets.js';
import { refuseEncrypted } from '../probe/encryption.js';
import type { Probe } from '../probe/result.js';
import { rejectOrNote, truncationOf } from '../verify/damage.js';
import { type Expected, expectedOf } from '../verify/expected.js';
import { planAudio } from './audio.js';
import { planCaptions } from './captions.js';
import { checkExtension, containerOf } from './container.js';
import { attachCover, coversOf, droppedNotices, planExtras } from './extras.js';
import { x265LightLevels } from './hdr-metadata.js';
import { planMetadata, planReelName } from './metadata.js';
import { planPauses } from './pauses.js';
import { type Container, copied, type Track } from './step.js';
import { planVideo, videoOf } from './video.js';

/** What to plan. */
export interface PlanRequest {
  readonly preset: string;
  readonly probe: Probe;
  readonly capabilities: Capabilities;
  /** The file names for the command. The output's extension decides the container. */
  readonly input: string;
  readonly output: string;
  /** Encode what is readable of a truncated or damaged input, with a notice. */
  readonly allowDamaged?: boolean;
  /**
   * A prefix for temporary files. With it, cover art for Matroska is extracted by {@link Plan.before} and added with
   * `-attach`, which gateway jobs may not use. Without it that cover art is reported as left out.
   */
  readonly temporaryPrefix?: string;
}

/** The commands of an encode and its expected result, as plain data. */
export interface Plan {
  /** ffmpeg commands to run first. Each writes one temporary file. */
  readonly before: readonly { readonly argv: string[]; readonly file: string }[];
  /** The arguments of ffmpeg. */
  readonly argv: string[];
  readonly notices: readonly Notice[];
  readonly expected: Expected;
  readonly allowDamaged: boolean;
}

/** ffmpeg's logging options. Verification needs each line's level, and progress needs the `info` lines. */
export const LOGGING: readonly string[] = ['-loglevel', 'repeat+level+info', '-nostats'];
/** Flags of a track that all supported releases can set. */
export const DISPOSITIONS: readonly string[] =
  'default dub original comment lyrics karaoke forced hearing_impaired visual_impaired attached_pic captions descriptions'.split(
    ' ',
  );

/** Plans the encode of one file. @throws MediaError if it cannot be encoded with this preset and this ffmpeg */
export function planPreset(request: PlanRequest): Plan {
  const { probe, capabilities, temporaryPrefix, allowDamaged = false } = request;
  const [input, output] = [fileArgument(request.input), fileArgument(request.output)];
  const preset = presetFor(request.preset, capabilities);
  refuseEncrypted(probe);
  const damage = rejectOrNote(truncationOf(probe), allowDamaged);
  const container = containerOf(output);
  const video = videoTrack(preset, request, container);
  const audio = planAudio(probe, preset, container, capabilities);
  checkExtension(
    preset,
    output,
    audio.map(({ codec }) => codec),
  );
  const mapped = [...video.tracks, ...audio, ...planExtras(probe.streams, preset, container)];
  const attaches = temporaryPrefix !== undefined && container === 'matroska' && preset.keeps.includes('cover');
  const covers = (attaches ? coversOf(probe.streams) : []).map((source) => ({
    source,
    file: `${temporaryPrefix}${source.index}`,
  }));
  const tracks = [...mapped, ...covers.map(({ source }) => copied(source))];
  const dropped = probe.streams.filter((stream) => !tracks.some(({ source }) => source === stream));
  const metadata = planMetadata(probe, mapped, preset.keeps.includes('location'));
  const reel = planReelName(probe, video.tracks[0], output);
  return {
    before: covers.map(({ source, file }) => ({
      file,
      argv: ['-i', input, ...`-map 0:${source.index} -c copy -frames:v 1 -f image2pipe`.split(' '), file],
    })),
    argv: [
      ...[...LOGGING, ...video.inputOptions, '-i', input, ...video.options],
      ...mapped.flatMap((track, at) => trackOptions(track, at, preset)),
      ...covers.flatMap(({ source, file }, at) => attachCover(source, file, mapped.length + at)),
      ...(metadata.options ?? []),
      ...(reel.options ?? []),
      ...(container === 'mp4' && preset.audio.mode === 'aac' ? ['-movflags', '+faststart'] : []),
      output,
    ],
    notices: [
      ...damage,
      ...[...tracks, metadata, reel].flatMap(({ notices = [] }) => notices),
      ...droppedNotices(dropped, preset, capabilities),
    ],
    expected: expectedOf(probe, tracks, container),
    allowDamaged,
  };
}

function presetFor(name: string, { encoders, version }: Capabilities): Preset {
  const preset = PRESETS.find((each) => each.name === name);
  if (preset === undefined) {
    throw new MediaError(
      'unknown_preset',
      `there is no preset "${name}"; there are: ${PRESETS.map((each) => each.name).join(', ')}`,
    );
  }
  const missing = preset.encoders.find((encoder) => !offers(encoders, encoder));
  if (missing === undefined) return preset;
  throw new MediaError(
    'encoder_missing',
    `${name} needs the encoder ${missing}, which ffmpeg ${version} lacks; install a build that has it`,
  );
}

function videoTrack(
  { video }: Preset,
  { probe, capabilities }: PlanRequest,
  container: Container,
): { tracks: Track[]; inputOptions: readonly string[]; options: string[] } {
  if (video === undefined) return { tracks: [], inputOptions: [], options: [] };
  const source = videoOf(probe, capabilities);
  const { inputOptions, filters, options, timing, notices } = planVideo(probe, capabilities, video);
  const pauses = planPauses(probe, source, container, capabilities);
  const captions = planCaptions(probe, source, video.codec, filters, capabilities);
  const isHevc = video.codec === 'hevc';
  // Tag H.265 in MP4 as `hvc1`, because Apple's players refuse ffmpeg's default tag.
  const own = {
    filter: [...pauses.before, ...filters, ...pauses.after].join(','),
    ...(isHevc && container === 'mp4' && { tag: 'hvc1' }),
  };
  return {
    tracks: [{ source, codec: video.codec, options: own, notices: [...notices, ...(captions.notices ?? [])] }],
    inputOptions,
    options: [
      ...video.options,
      ...(isHevc ? x265LightLevels(probe, source) : []),
      ...(captions.options ?? []),
      ...options,
      ...timing,
      ...pauses.options,
    ],
  };
}

function trackOptions({ source, options }: Track, at: number, { audio }: Preset): string[] {
  const flags = DISPOSITIONS.filter((flag) => source.disposition?.[flag] === 1).join('+') || '0';
  // Set a subtitle's flags explicitly. ffmpeg otherwise marks the first of several as default, and players show it.
  const setsFlags = source.codec_type === 'subtitle' || flags.includes('attached_pic');
  const isOnlyAudio = source.codec_type === 'audio' && audio.mode === 'aac';
  const all = { ...options, ...(setsFlags && { disposition: flags }), ...(isOnlyAudio && { disposition: 'default' }) };
  return ['-map', `0:${source.index}`, ...Object.entries(all).flatMap(([name, value]) => [`-${name}:${at}`, value])];
}

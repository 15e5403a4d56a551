/** Decides whether an encoder's settings give each chunk the same quality as an unchunked encode. */
import { parameterKey } from '@reelhost/media/internal';
import type { Container } from './command.js';
import { NotChunkable } from './not-chunkable.js';
import type { Options } from './tracks.js';

const ENCODERS = [
  'libx264',
  'libx265',
  'libsvtav1',
  'libaom-av1',
  'libvpx-vp9',
  'prores',
  'prores_ks',
  'prores_aw',
  'dnxhd',
];
const BY_CODEC = new Map([
  ['h264', 'libx264'],
  ['hevc', 'libx265'],
  ['vp9', 'libvpx-vp9'],
]);
/** The longest keyframe interval that counts as fixed. A longer one, such as `-g 9999`, only asks for few keyframes. */
const MAX_FIXED_GOP = 600;
const PARAMETERS = /-params$|^x264opts$/;
/** Matches encoder parameters that rule out chunks, because they spread bits over time, count frames or use a file. */
const SPANS_CHUNKS =
  /(?:^|:)(?:--)?(vbv|bitrate|pass|stats|zone|qpfile|analysis|dolby|dhdr10|csv|nal.hrd|hrd|rc(?==[^0])|tbr|mbr|force.key|chunk|fps)/;

/** Checks that the video encoder and its options allow chunks, and returns the encoder's name. @throws NotChunkable */
export function validateEncoder(options: Options, container: Container): string {
  const { c = container === 'webm' ? 'libvpx-vp9' : 'libx264', b = '0' } = options;
  const encoder = BY_CODEC.get(c) ?? c;
  if (encoder === 'copy') throw new NotChunkable('the video is copied, not encoded');
  if (!ENCODERS.includes(encoder))
    throw new NotChunkable(`chunks of the encoder ${encoder} are not known to join exactly`);
  if (b !== '0') throw new NotChunkable('a target bitrate (-b:v) loses quality in chunks; -crf does not');
  for (const [name, value] of Object.entries(options)) {
    const found = PARAMETERS.test(name) && SPANS_CHUNKS.exec(value)?.[1];
    if (found) throw new NotChunkable(`${found} in -${name} applies to the whole video`);
  }
  return encoder;
}

/** Returns the keyframe interval in frames if the command fixes it, as HLS and DASH packagers need. Otherwise 1. */
export function fixedGopOf(options: Options, encoder: string): number {
  const pairs = Object.entries(options).flatMap(([name, value]) => (PARAMETERS.test(name) ? value.split(':') : []));
  const own: Options = Object.fromEntries(
    pairs.map((pair) => {
      const [key = '', value = '1'] = pair.split('=');
      return [parameterKey(key), value];
    }),
  );
  const gop = Number(own['keyint'] ?? options['g']);
  const followsScenes =
    encoder.startsWith('libx26') && (own['scenecut'] ?? options['sc_threshold']) !== '0' && own['no-scenecut'] !== '1';
  const isFixed = !followsScenes || Number(own['min-keyint'] ?? own['keyint-min'] ?? options['keyint_min']) === gop;
  return isFixed && Number.isInteger(gop) && gop > 0 && gop <= MAX_FIXED_GOP ? gop : 1;
}

/** Adds the parameters that make the codec headers of all chunks equal. */
export function withEqualHeaders(options: Options, encoder: string, frameRate: string): Options {
  // Set the frame rate explicitly, because the encoder would otherwise derive a different one for each chunk of a
  // variable-rate video. Omit x265's info text, because it names the host's CPU and threads.
  const added = { libx264: `fps=${frameRate}`, libx265: `fps=${frameRate}:info=0` }[encoder];
  if (added === undefined) return { ...options, c: encoder };
  const name = `${encoder.slice('lib'.length)}-params`;
  return { ...options, c: encoder, [name]: [added, options[name] ?? []].flat().join(':') };
}

/**
 * Recognises files that make ffmpeg open other files: playlists, manifests, lists, descriptions of network sessions.
 * ffmpeg picks a demuxer by a file's content, whatever its name is, and accepts some keywords of these formats anywhere
 * in the text at the file's start. This module searches for them in the same way.
 */
import type { Problem } from './verdict.js';

/** How much of a file is checked: as much as ffmpeg may read to find its format. */
export const SNIFF_BYTES = 1_048_576;

const AT_START: readonly (readonly [RegExp, string])[] = [
  [/^#EXTM3U/i, 'an HLS playlist'],
  [/^ffconcat\s+version/i, 'a concat list'],
  [/^# VobSub index file/i, 'a VobSub index'],
  [/^\[playlist\]/i, 'a playlist'],
  [/^\[InternetShortcut\]/i, 'a shortcut'],
  [/^\[Reference\]/i, 'a reference movie'],
  [/^RTSPtext/i, 'a reference movie'],
  [/^SMILtext/i, 'a SMIL presentation'],
  [
    /^(<\?xml|<!doctype|<!--|<mpd|<smil|<svg|<asx|<smoothstreamingmedia|<compositionplaylist|<assetmap|<rss)/i,
    'an XML document (manifest, playlist or drawing)',
  ],
  [/^v=0\s/, 'a session description (SDP)'],
];

const ANYWHERE: readonly (readonly [RegExp, string])[] = [
  [/<MPD/i, 'a DASH manifest'],
  [/<CompositionPlaylist/i, 'an IMF composition playlist'],
  [/<SmoothStreamingMedia/i, 'a Smooth Streaming manifest'],
  [/^c=IN IP/m, 'a session description (SDP)'],
];

/**
 * Returns a description such as "an HLS playlist" if the file names other files, or else undefined. `bytes` is the
 * beginning of the file, one character per byte. Only the text before the first NUL counts, as in ffmpeg.
 */
export function playlistKind(bytes: string): string | undefined {
  const own = withoutTags(bytes);
  const end = own.indexOf('\0');
  const text = (end < 0 ? own : own.slice(0, end)).replace(/^(\u00ef\u00bb\u00bf)?[\s\u00a0]*/, '');
  for (const [pattern, kind] of AT_START) if (pattern.test(text)) return kind;
  for (const [pattern, kind] of ANYWHERE) if (pattern.test(text)) return kind;
  return undefined;
}

/** Whether a file begins with an ID3 tag. ffmpeg skips the tag before it looks for the format. */
export function isTagged(bytes: string): boolean {
  return bytes.startsWith('ID3');
}

/** The bytes after the ID3 tags at the beginning. */
function withoutTags(bytes: string): string {
  let at = 0;
  while (bytes.startsWith('ID3', at) && at + 10 < bytes.length) {
    const size = [6, 7, 8, 9].reduce((sum, offset) => sum * 128 + (bytes.charCodeAt(at + offset) & 0x7f), 0);
    const footer = (bytes.charCodeAt(at + 5) & 0x10) === 0 ? 0 : 10;
    at += 10 + size + footer;
  }
  return bytes.slice(at);
}

/**
 * Extensions of scripts and of drawings that may name other files. ffmpeg opens these by name, without probing their
 * content.
 */
export const SCRIPT_EXTENSIONS: ReadonlySet<string> = new Set(['avs', 'avsi', 'vpy', 'svg', 'svgz']);

/** Refuses a file that names other files. */
export function playlistProblem(path: string, kind: string): Problem {
  return {
    rule: 'content.playlist',
    message: `"${path}" is ${kind}, which names other files; name the media files themselves, or use a concat list with "-f concat"`,
  };
}

/** Decides by name what a watch encodes and what it ignores. Everything else is reported as skipped. */
import { parse } from 'node:path';
import { isBackup } from '@reelhost/daemon/fs/backups';

const setOf = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

const MEDIA = setOf(`
  264 265 3g2 3gp 3gpp apng asf avi dif divx dv dvr-ms evo f4v flv gif gxf h264 h265 hevc ismv ivf m1v m2p m2t m2ts m2v
  m4v mj2 mjpeg mjpg mk3d mkv mod mov mp4 mpe mpeg mpg mpv mqv mts mxf nut ogm ogv qt rm rmvb tod tp trp ts vob vro webm
  wmv wtv xvid y4m
  3ga aac ac3 aif aifc aiff amr ape au bwf caf dts eac3 ec3 flac m4a m4b m4r mka mp2 mp3 mpa oga ogg oma opus ra spx tak
  thd tta w64 wav weba wma wv
`);
/**
 * The extensions of sidecars, which are files that accompany a media file: subtitles, descriptions, checksums, and the
 * indexes, thumbnails and previews that cameras and discs add.
 */
const SIDECARS = setOf(`
  ass idx lrc smi srt ssa sub sup vtt
  cue description edl ini json log md5 mhl nfo sfv sha1 sha256 txt url vsmeta xml xmp
  aae bdm bdmv bif bim bup clpi cpi ifo lrf lrv modd moff moi mpl mpls pgi tdt thm tid
`);
const IMAGES = setOf('jpg jpeg png tbn webp');
const ARTWORK = /(?:^|-)(?:backdrop|banner|cover|fanart|folder|landscape|logo|poster|thumb)$/;
const UNFINISHED = setOf('!qb crdownload download filepart part partial tmp');
const HOUSEKEEPING: ReadonlySet<string> = new Set([
  ...setOf(`
    #recycle #snapshot $recycle.bin @eadir @recently-snapshot @recycle @sharebin @tmp @transcode __macosx
    lost+found lost.dir recycled recycler ~snapshot ehthumbs.db thumbs.db
  `),
  ...['icon\r', 'network trash folder', 'system volume information', 'temporary items'],
]);

/** Whether the extension is one of video or audio. */
export function isMedia(name: string): boolean {
  return MEDIA.has(extensionOf(name));
}

/** Whether a file or folder belongs to an operating system, a NAS, a sync program or reelhost. */
export function isHousekeeping(name: string, isFolder: boolean): boolean {
  if (name.startsWith('.')) return isFolder || !isMedia(name) || /^\.(?:_|reelhost-|trashed-|pending-)/.test(name);
  return isBackup(name) || HOUSEKEEPING.has(name.toLowerCase()) || /^found\.\d{3}$/i.test(name);
}

/**
 * Whether the file only accompanies a media file, as subtitles and cover images do.
 * @param mediaStems the {@link stemOf} of each media file in the same folder
 */
export function isSidecar(name: string, mediaStems: ReadonlySet<string>): boolean {
  const [stem, extension] = [stemOf(name), extensionOf(name)];
  return SIDECARS.has(extension) || (IMAGES.has(extension) && (mediaStems.has(stem) || ARTWORK.test(stem)));
}

/** Whether `--ext` selects the name. `extensions` are in lower case and without the dot; `*` selects all. */
export function hasExtension(name: string, extensions: readonly string[]): boolean {
  return extensions.some((extension) => extension === '*' || name.toLowerCase().endsWith(`.${extension}`));
}

/**
 * Whether a file is named after another one in its folder, as `a.wav.txt` or `a.srt` after `a.wav`. A task that writes
 * beside its input would otherwise be fed its own results without end.
 */
export function isDerived(name: string, names: ReadonlySet<string>, mediaStems: ReadonlySet<string>): boolean {
  const stem = parse(name).name;
  return (stem !== name && names.has(stem)) || (!isMedia(name) && mediaStems.has(stemOf(name)));
}

/** Why a file of this name is skipped, or undefined if it is encoded. `extensions` defaults to video and audio. */
export function whyNotEncoded(name: string, extensions?: readonly string[]): string | undefined {
  if (name.startsWith('.')) return 'it is hidden';
  if (UNFINISHED.has(extensionOf(name))) return 'it is an unfinished download or copy';
  if (extensions !== undefined) return hasExtension(name, extensions) ? undefined : '--ext does not list its extension';
  return isMedia(name) ? undefined : 'it has no known video or audio extension; add others with --ext';
}

/** The name in lower case, without its extension. */
export function stemOf(name: string): string {
  return parse(name).name.toLowerCase();
}

function extensionOf(name: string): string {
  return parse(name).ext.slice(1).toLowerCase();
}

/**
 * Finds the files that a filtergraph names. In a gateway's job, the argv validator allows only the options listed here
 * to name a file.
 */
import { parseGraph } from './filtergraph.js';
import type { Pair } from './token.js';

/** What the value of a filter option names, and whether the filter reads or writes it. */
export type FileUse =
  /** An existing file that the filter reads as plain data (font, LUT, text). */
  | 'read'
  /** An existing file that the filter opens as media. The argv validator refuses a playlist here. */
  | 'read-media'
  /** An existing folder of the session. */
  | 'read-directory'
  /** A file the filter writes. */
  | 'write'
  /** A file the filter writes; `-` is standard output. */
  | 'write-or-stdout'
  /** Plain text that names no file, such as the `commands` of `sendcmd`. Only the rules for local jobs use this. */
  | 'text'
  /** The name of a demuxer. */
  | 'demuxer';

/** Options that name files, and how the filter uses the file. Other names of the same option are listed too. */
export const FILE_OPTIONS: Readonly<Record<string, Readonly<Record<string, FileUse>>>> = {
  movie: { filename: 'read-media', format_name: 'demuxer', f: 'demuxer' },
  amovie: { filename: 'read-media', format_name: 'demuxer', f: 'demuxer' },
  subtitles: { filename: 'read-media', f: 'read-media', fontsdir: 'read-directory' },
  ass: { filename: 'read-media', f: 'read-media', fontsdir: 'read-directory' },
  drawtext: { fontfile: 'read', textfile: 'read' },
  lut3d: { file: 'read' },
  lut1d: { file: 'read' },
  curves: { psfile: 'read' },
  selectivecolor: { psfile: 'read' },
  showcqt: { fontfile: 'read' },
  metadata: { file: 'write-or-stdout' },
  ametadata: { file: 'write-or-stdout' },
  psnr: { stats_file: 'write-or-stdout', f: 'write-or-stdout' },
  ssim: { stats_file: 'write-or-stdout', f: 'write-or-stdout' },
  ssim360: { stats_file: 'write-or-stdout', f: 'write-or-stdout' },
  xpsnr: { stats_file: 'write-or-stdout', f: 'write-or-stdout' },
  vidstabdetect: { result: 'write' },
  vidstabtransform: { input: 'read' },
};

/**
 * Replaces the values of a graph's filter arguments. Unchanged filters, and text that does not parse, stay as typed.
 */
export function mapArguments(
  text: string,
  newValue: (filter: string, argument: Pair, position: number) => string,
): string {
  const graph = parseGraph(text);
  if (!graph.ok) return text;
  return graph.filters.reduceRight((whole, { name, args, argsStart, argsEnd }) => {
    const renamed = args.map((argument, position) => ({
      key: argument.key,
      value: newValue(name, argument, position),
    }));
    if (renamed.every(({ value }, at) => value === args[at]?.value)) return whole;
    const pairs = renamed.map(({ key, value }) => `${key === undefined ? '' : `${key}=`}${escaped(value)}`);
    return whole.slice(0, argsStart) + escaped(pairs.join(':')) + whole.slice(argsEnd);
  }, text);
}

/** Escapes text for one level of ffmpeg's quoting. */
function escaped(text: string): string {
  return text.replace(/[\\':=,;[\] \t\r\n]/g, '\\$&');
}

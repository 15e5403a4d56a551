/**
 * Checks an output and every other file that its muxer writes: numbered pictures, segments, lists, init segments,
 * master playlists, variants and two-pass logs. A name template such as `out%d.png` is recorded as a pattern, so that
 * the validator can detect an input that it would overwrite.
 */
import type { NamedValue } from './av-options.js';
import type { GivenFile } from './command-line.js';
import { type OutputChoice, outputKind } from './format-policy.js';
import { STREAM_OUTPUTS } from './local-policy.js';
import { maybe, NamePattern, NUMBER, oneOf, outputPattern, templatePieces } from './name-patterns.js';
import { extensionOf, foldedPath, normalPath, parentOf, pathProblem } from './path-rules.js';
import type { SessionPaths } from './session-paths.js';
import type { Problem } from './verdict.js';

/** A problem and the word of the argv that causes it. */
export type OutputProblem = Problem & { index: number; argument: string };

/** A muxer option that names a file, and the position of its value in argv. */
export type NamedAt = { value: NamedValue; index: number };

/** Default of -passlogfile. */
const DEFAULT_PASS_LOG = 'ffmpeg2pass';

/** Matches the values of -flags that may enable two-pass encoding. A number or "all" may include any flag. */
const FIRST_OR_SECOND_PASS = /pass[12]|\d|all|max/;

/** The first problem with the names of an output, or undefined. */
export function outputProblem(
  file: GivenFile,
  choice: OutputChoice,
  named: readonly NamedAt[],
  paths: SessionPaths,
): OutputProblem | undefined {
  const own = nameProblem(file, choice, named, paths) ?? passProblem(file, paths) ?? temporaryProblem(file);
  if (own !== undefined) return { ...own, index: file.index, argument: file.name };
  for (const { value, index } of named) {
    const problem = namedProblem(value, file.name, paths);
    if (problem !== undefined)
      return { ...problem, message: `-${value.option}: ${problem.message}`, index, argument: value.value };
  }
  return undefined;
}

function nameProblem(
  file: GivenFile,
  choice: OutputChoice,
  named: readonly NamedAt[],
  paths: SessionPaths,
): Problem | undefined {
  const { name } = file;
  if (paths.local !== undefined && STREAM_OUTPUTS.has(name)) return undefined;
  if (name === '-') {
    if (choice.ok && choice.kind === 'null') return undefined;
    return {
      rule: 'output.stdout',
      message: '"-" is allowed with -f null only; name a file of the session',
    };
  }
  const problem = pathProblem(name);
  if (problem !== undefined) return problem;
  if (!choice.ok) return undefined;
  switch (choice.kind) {
    case 'null':
      return undefined;
    case 'file':
      return paths.output(name) ?? numberedProblem(name, paths);
    case 'image':
      if (hasOption(file, 'atomic_writing', /./)) paths.withTemporaries();
      return templateProblem(name, '', paths);
    case 'segment':
      paths.withTemporaries();
      return segmentFormatProblem(name, named) ?? templateProblem(name, '', paths);
    case 'hls':
      paths.withTemporaries();
      madeByHls(file, named, paths);
      return templateProblem(name, 'v', paths) ?? hlsSegmentsProblem(file, named, paths) ?? paths.beside(name);
    case 'dash':
      paths.withTemporaries();
      madeByDash(file, paths);
      return paths.output(name) ?? dashSegmentsProblem(file, paths) ?? paths.beside(name);
  }
}

/**
 * Also checks and records an output such as `o%d.webp` as a picture sequence. ffmpeg writes numbered pictures for such
 * a name, although the extension alone selects a muxer that writes one file.
 */
function numberedProblem(name: string, paths: SessionPaths): Problem | undefined {
  const template = outputPattern(name, '');
  if (!template.ok || template.pattern === undefined || !paths.looksLikeSequence(name)) return undefined;
  return paths.output(name, template.pattern, true);
}

/**
 * Checks the format that the segment muxer picks from the output's extension. A playlist format is refused, because it
 * would write further files.
 */
function segmentFormatProblem(name: string, named: readonly NamedAt[]): Problem | undefined {
  if (named.some((one) => one.value.option === 'segment_format')) return undefined;
  const inner = outputKind(undefined, extensionOf(name));
  if (inner.ok && (inner.kind === 'file' || inner.kind === 'image')) return undefined;
  return inner.ok
    ? {
        rule: 'muxer.unknown',
        message: `segments may not have the format "${inner.muxer}"; name another with -segment_format`,
      }
    : inner.problem;
}

/**
 * Records the names of the extra files that the HLS muxer may write: `STEM0.vtt` and `STEM_vtt.m3u8` for subtitles, and
 * `init.mp4` or `init_0.mp4` for fragmented MP4. STEM is the playlist's path without its extension.
 */
function madeByHls(file: GivenFile, named: readonly NamedAt[], paths: SessionPaths): void {
  const stem = templatePieces(withoutExtension(foldedPath(file.name)));
  const folder = templatePieces(folderOf(foldedPath(file.name)));
  paths.made(new NamePattern(...stem, { ways: [[NUMBER, '.vtt'], ['_vtt.m3u8']] }));
  if (!hasOption(file, 'hls_segment_type', /fmp4|1/)) return;
  const given = named.findLast((one) => one.value.option === 'hls_fmp4_init_filename')?.value.value ?? 'init.mp4';
  const init = foldedPath(given);
  const dot = init.lastIndexOf('.') > init.lastIndexOf('/') ? init.lastIndexOf('.') : init.length;
  const own = templatePieces(init.slice(0, dot));
  const extension = templatePieces(init.slice(dot));
  paths.made(new NamePattern(...folder, ...own, maybe('_', NUMBER), ...extension));
}

/** Records the names of the HLS playlists that the DASH muxer can write: `master.m3u8` and `media_0.m3u8`. */
function madeByDash(file: GivenFile, paths: SessionPaths): void {
  const folder = folderOf(foldedPath(file.name));
  paths.made(new NamePattern(folder, { ways: [['master'], ['media_', NUMBER]] }, '.m3u8'));
}

function withoutExtension(path: string): string {
  const dot = path.lastIndexOf('.');
  return dot > path.lastIndexOf('/') ? path.slice(0, dot) : path;
}

/** The folder of a path from `foldedPath`, with its trailing slash. It is `''` for a file in the session directory. */
function folderOf(path: string): string {
  const folder = parentOf(path);
  return folder === '' ? '' : `${folder}/`;
}

/** Checks the default names of HLS segments: `STEM0.ts`, `STEM.ts` for a single file, `STEM0.vtt` for subtitles. */
function hlsSegmentsProblem(file: GivenFile, named: readonly NamedAt[], paths: SessionPaths): Problem | undefined {
  if (named.some((one) => one.value.option === 'hls_segment_filename')) return undefined;
  const stem = withoutExtension(normalPath(file.name));
  const number = hasOption(file, 'hls_flags', /single_file/) ? maybe(NUMBER) : NUMBER;
  const extension = oneOf('.ts', '.m4s', '.mp4', '.vtt', '.aac');
  return paths.output(`${stem}%d.ts`, new NamePattern(...templatePieces(foldedPath(stem)), number, extension));
}

function hasOption(file: GivenFile, name: string, value: RegExp): boolean {
  return file.options.some((option) => option.name === name && value.test(option.value ?? ''));
}

/**
 * Checks the default names of DASH segments: `init-stream0.m4s`, `chunk-stream0-00001.m4s`, `STEM-stream0.mp4` for a
 * single file.
 */
function dashSegmentsProblem(file: GivenFile, paths: SessionPaths): Problem | undefined {
  const path = normalPath(file.name);
  const folder = parentOf(path);
  const stem = `${withoutExtension(path)}-stream`;
  const beside = (own: string): string => (folder === '' ? own : `${folder}/${own}`);
  return (
    paths.output(`${stem}%d.mp4`, derivedFrom(stem)) ??
    paths.output(beside('init-stream%d.m4s'), derivedFrom(beside('init-stream'))) ??
    paths.output(beside('chunk-stream%d.m4s'), derivedFrom(beside('chunk-stream')))
  );
}

function derivedFrom(stem: string): NamePattern {
  return new NamePattern(foldedPath(stem), NUMBER, maybe('-', NUMBER), '.', { run: /[a-z0-9]/, min: 1 });
}

function templateProblem(name: string, letters: string, paths: SessionPaths): Problem | undefined {
  const template = outputPattern(name, letters);
  // Accept any `%` field in a local job's template, because with -strftime ffmpeg fills in date and time fields.
  if (!template.ok && paths.local !== undefined)
    return paths.output(name, new NamePattern(...templatePieces(foldedPath(name))));
  return template.ok ? paths.output(name, template.pattern) : template.problem;
}

function namedProblem(named: NamedValue, output: string, paths: SessionPaths): Problem | undefined {
  const { value, use, option } = named;
  switch (use) {
    case 'output':
      return templateProblem(
        value,
        option === 'segment_list' || option === 'segment_header_filename' ? '' : 'v',
        paths,
      );
    case 'derived-name':
      return derivedNameProblem(value, output, paths);
    case 'prefix':
      if (value === '') return undefined;
      return pathProblem(value.endsWith('/') ? value : `${value}x`) ?? prefixProblem(value);
    case 'variant-map':
      return /^[a-z]+:[\w-]+([, ]+[a-z]+:[\w-]+)*$/i.test(value.trim())
        ? undefined
        : {
            rule: 'value.variants',
            message:
              'expected groups such as "v:0,a:0,name:low v:1,a:1"; names may contain letters, digits, "-" and "_"',
          };
    case 'segment-format': {
      const choice = outputKind(value, '');
      if (!choice.ok) return choice.problem;
      return choice.kind === 'file' || choice.kind === 'image'
        ? undefined
        : {
            rule: 'muxer.unknown',
            message: `segments may not have the format "${value}"; use one such as mp4 or mpegts`,
          };
    }
  }
}

/**
 * Checks and records a file whose name is relative to the playlist's folder, such as an init segment. The name may
 * contain fields that the muxer fills in, such as `$Number$` and `%v`.
 */
function derivedNameProblem(value: string, output: string, paths: SessionPaths): Problem | undefined {
  const problem = pathProblem(value.replace(/^\$/, 'x'));
  if (problem !== undefined) return problem;
  const folder = parentOf(normalPath(output));
  const template = /[$%]/.test(value) || folder.includes('%');
  if (template && !/^[\w$%./ -]+$/.test(value)) {
    return {
      rule: 'pattern.output',
      message: 'only letters, digits, ".", "-", "_" and fields such as $Number$ are allowed in this name',
    };
  }
  const beside = (name: string): string => `${folder === '' ? '' : `${folder}/`}${name}`;
  const pattern = template ? new NamePattern(...templatePieces(foldedPath(beside(value)))) : undefined;
  return paths.output(beside(value.replace(/^\$/, 'x')), pattern);
}

function prefixProblem(value: string): Problem | undefined {
  return /[%\r\n]/.test(value)
    ? { rule: 'pattern.output', message: 'a prefix may not contain "%"; remove it' }
    : undefined;
}

/**
 * Checks and records the two-pass logs that an output writes under default names, such as `ffmpeg2pass-0.log` and its
 * `.mbtree` file. No link may have such a name, because ffmpeg would write through it.
 */
function passProblem(file: GivenFile, paths: SessionPaths): Problem | undefined {
  for (const prefix of passLogs(file)) {
    const problem = passLogProblem(prefix, paths);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Refuses Xvid's second pass, because it writes a file to /tmp. */
function temporaryProblem(file: GivenFile): Problem | undefined {
  const coder = /^(c|codec|vcodec)$/;
  if (!file.options.some(({ name, value }) => coder.test(name) && value === 'libxvid')) return undefined;
  if (!hasOption(file, 'pass', /[23]/) && !hasOption(file, 'flags', FIRST_OR_SECOND_PASS)) return undefined;
  return {
    rule: 'option.refused',
    message: 'libxvid writes a file outside the session in its second pass; encode in one pass, or with mpeg4',
  };
}

/** Returns the default prefixes of the two-pass logs that this output may write. */
function passLogs(file: GivenFile): string[] {
  const flagged = hasOption(file, 'flags', FIRST_OR_SECOND_PASS);
  const inParams = (option: string): boolean => hasOption(file, option, /(^|:)\s*pass\s*=/i);
  const own = hasOption(file, 'pass', /./) && !file.options.some((option) => option.name === 'passlogfile');
  return [
    ...(own || flagged ? [DEFAULT_PASS_LOG] : []),
    ...(flagged || inParams('x264-params') || inParams('x264opts') ? ['x264_2pass'] : []),
    ...(flagged || inParams('x265-params') ? ['x265_2pass'] : []),
  ];
}

/** Checks every name that ffmpeg makes from the prefix of two-pass logs. */
export function passLogProblem(prefix: string, paths: SessionPaths): Problem | undefined {
  const problem = pathProblem(prefix);
  if (problem !== undefined) return problem;
  const suffix = ['.log', oneOf('', '.mbtree', '.cutree'), oneOf('', '.temp')];
  return paths.output(prefix, new NamePattern(foldedPath(prefix), maybe('-', NUMBER), ...suffix), true);
}

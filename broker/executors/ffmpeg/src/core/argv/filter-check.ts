/**
 * Checks a filtergraph. Unknown filters and options are refused, and the files that it reads must exist in the session.
 * A positional value is checked as the option that the installed ffmpeg would assign it to.
 */

import type { Pair } from '@reelhost/media/filtergraph';
import { type GraphFilter, parseGraph } from '@reelhost/media/filtergraph';
import type { Demand } from './demand.js';
import {
  DEFAULT_FILES,
  FILE_OPTIONS,
  type FileUse,
  REFUSED_FILTER_FAMILIES,
  REFUSED_FILTER_OPTIONS,
  REFUSED_FILTERS,
  REVIEWED_TEXT,
} from './filter-review.js';
import { type FilterTable, filterTable, GENERIC_OPTIONS, hasOptionIn, isTextType } from './filter-table.js';
import { demuxerProblem } from './format-policy.js';
import { localFileOptions } from './local-policy.js';
import type { SessionPaths } from './session-paths.js';
import { SCALERS } from './thread-share.js';
import { typedValueProblem } from './value-types.js';
import type { Problem } from './verdict.js';

/** The state that the graphs of one argv share. `filters` caches the table of each filter that they use. */
export type GraphContext = {
  paths: SessionPaths;
  demand: Demand;
  columns: readonly number[];
  filters: Map<string, FilterTable>;
  scalers: number;
};

/** An allowed graph: the text to run, and whether it prints to standard output. */
export type CheckedGraph = { ok: true; text: string; stdout: boolean } | { ok: false; problem: Problem };

/**
 * The demuxers that the filters movie= and amovie= may use. The list is passed in the filter's option `format_opts`, if
 * the installed ffmpeg has that option.
 */
const MOVIE_WHITELIST =
  'mov,matroska,mpegts,mp3,wav,aac,flac,ogg,avi,gif,image2,png_pipe,jpeg_pipe,webp_pipe,bmp_pipe,tiff_pipe,apng,flv,asf,mpeg,mxf,h264,hevc,m4v,ivf,w64,aiff,caf';

/** The filters that open media. They get `MOVIE_WHITELIST` as an additional argument. */
const WHITELISTED: ReadonlySet<string> = new Set(['movie', 'amovie']);

/** Checks a filtergraph and returns the text to run, in which movie= and amovie= have a format whitelist. */
export function checkGraph(text: string, context: GraphContext): CheckedGraph {
  const demanding = context.demand.graph(text);
  if (demanding !== undefined) return { ok: false, problem: demanding };
  const graph = parseGraph(text);
  if (!graph.ok) return graph;
  let stdout = false;
  let out = '';
  let copied = 0;
  for (const filter of graph.filters) {
    const result = checkFilter(filter, context);
    if ('rule' in result) return { ok: false, problem: result };
    stdout ||= result.stdout;
    if (result.append !== undefined) {
      out += text.slice(copied, filter.argsEnd) + result.append;
      copied = filter.argsEnd;
    }
  }
  return { ok: true, text: out + text.slice(copied), stdout };
}

function checkFilter(
  filter: GraphFilter,
  context: GraphContext,
): Problem | { stdout: boolean; append: string | undefined } {
  const { name } = filter;
  const reason = Object.hasOwn(REFUSED_FILTERS, name)
    ? REFUSED_FILTERS[name]
    : REFUSED_FILTER_FAMILIES.test(name)
      ? 'it opens a device'
      : undefined;
  if (reason !== undefined && (context.paths.local === undefined || localFileOptions(name) === undefined))
    return { rule: 'filter.refused', message: `the filter "${name}" is not allowed: ${reason}` };
  const table = context.filters.get(name) ?? filterTable(name, context.columns);
  if (table === undefined)
    return { rule: 'filter.unknown', message: `the filter "${name}" is not known; leave it out` };
  context.filters.set(name, table);
  if (SCALERS.has(name)) context.scalers++;
  const opened = WHITELISTED.has(name) ? context.demand.input() : undefined;
  if (opened !== undefined) return opened;
  let position = 0;
  let namedSeen = false;
  let stdout = false;
  const given = new Set<string>();
  for (const pair of filter.args) {
    const names = namesOf(pair, table, name, position, namedSeen);
    if ('rule' in names) return names;
    if (pair.key === undefined) position++;
    else namedSeen = true;
    for (const option of names) {
      given.add(option);
      const problem =
        optionProblem(name, option, pair.value, table, context) ??
        context.demand.filterOption(name, option, pair.value);
      if (problem !== undefined) return problem;
    }
    if (pair.value === '-' && names.some((option) => localFileOptions(name)?.[option] === 'write-or-stdout'))
      stdout = true;
  }
  const fallback = Object.hasOwn(DEFAULT_FILES, name) ? DEFAULT_FILES[name] : undefined;
  if (fallback !== undefined && !given.has(fallback.option)) {
    const problem = optionProblem(name, fallback.option, fallback.name, table, context);
    if (problem !== undefined) return problem;
  }
  if (WHITELISTED.has(name) && /(^|[^\\])(\\\\)*\\$/.test(filter.argsText))
    return { rule: 'graph.syntax', message: `the arguments of "${name}" end with a single backslash; remove it` };
  return { stdout, append: whitelistFor(filter, context) };
}

function namesOf(
  pair: Pair,
  table: FilterTable,
  filter: string,
  position: number,
  namedSeen: boolean,
): Problem | readonly string[] {
  if (pair.key !== undefined) {
    if (pair.key.startsWith('/'))
      return {
        rule: 'filter.from-file',
        message: `"${pair.key}=" reads its value from a file; write the value itself`,
      };
    return [pair.key];
  }
  if (namedSeen)
    return {
      rule: 'graph.syntax',
      message: `"${filter}" has a value without a name after a named one; write name=value`,
    };
  const names = table.byPlace[position];
  if (names === undefined || names.length === 0)
    return {
      rule: 'filter.positional',
      message: `value ${position + 1} of "${filter}" needs its name; write name=value`,
    };
  return names;
}

function optionProblem(
  filter: string,
  option: string,
  value: string,
  table: FilterTable,
  context: GraphContext,
): Problem | undefined {
  const local = context.paths.local === undefined ? undefined : localFileOptions(filter);
  const localUse = local !== undefined && Object.hasOwn(local, option) ? local[option] : undefined;
  if (localUse !== undefined) return fileProblem(filter, option, localUse, value, context);
  const refused = REFUSED_FILTER_OPTIONS[filter];
  if (refused !== undefined && Object.hasOwn(refused, option)) {
    return {
      rule: 'filter.option-refused',
      message: `the option "${option}" of "${filter}" is not allowed: ${refused[option]}`,
    };
  }
  const type = table.named.get(option);
  if (type === undefined)
    return { rule: 'filter.option-unknown', message: `"${filter}" has no option "${option}"; leave it out` };
  const files = FILE_OPTIONS[filter];
  if (files !== undefined && Object.hasOwn(files, option)) {
    const use = files[option];
    return use === undefined ? undefined : fileProblem(filter, option, use, value, context);
  }
  if (GENERIC_OPTIONS.has(option)) return undefined;
  if (!isTextType(type)) {
    return typedValueProblem(type, value) === undefined
      ? undefined
      : {
          rule: 'filter.value',
          message: `the option "${option}" of "${filter}" takes a value of type ${type}, not "${value}"`,
        };
  }
  if (!(REVIEWED_TEXT[filter] ?? '').split(' ').includes(option)) {
    return {
      rule: 'filter.option-unreviewed',
      message: `the option "${option}" of "${filter}" takes text and has not been reviewed; leave it out`,
    };
  }
  if (filter === 'drawtext' && option === 'font' && /[/\\]|file\s*=/i.test(value)) {
    return {
      rule: 'filter.value',
      message: 'font= takes the name of a font family; use fontfile= for a font file of the session',
    };
  }
  return undefined;
}

function fileProblem(
  filter: string,
  option: string,
  use: FileUse,
  value: string,
  context: GraphContext,
): Problem | undefined {
  const problem = fileUseProblem(use, value, context.paths);
  return problem === undefined
    ? undefined
    : { ...problem, message: `${filter} ${option}="${value}": ${problem.message}` };
}

function fileUseProblem(use: FileUse, value: string, paths: SessionPaths): Problem | undefined {
  switch (use) {
    case 'read':
      return paths.input(value, 'data');
    case 'read-media':
      return paths.looksLikeSequence(value) || /%[*?[\]{}]/.test(value)
        ? { rule: 'pattern.folder', message: 'a filtergraph may not name a picture sequence; give it with -i' }
        : paths.input(value, 'media');
    case 'read-directory':
      return paths.folder(value);
    case 'write':
      return paths.output(value);
    case 'write-or-stdout':
      return value === '-' ? undefined : paths.output(value);
    case 'text':
      return undefined;
    case 'demuxer':
      return demuxerProblem(value);
  }
}

/**
 * Returns the format whitelist to append to the arguments of movie= or amovie=. Returns undefined for other filters,
 * and if the installed ffmpeg may lack the option `format_opts`.
 */
function whitelistFor(filter: GraphFilter, context: GraphContext): string | undefined {
  const { name } = filter;
  if (!WHITELISTED.has(name)) return undefined;
  if (filter.args.length === 0 || !hasOptionIn(name, 'format_opts', context.columns)) return undefined;
  // Add no separator if the arguments already end with one, because a second one would add an empty value.
  const separator = /(^|[^\\])(\\\\)*:$/.test(filter.argsText) ? '' : ':';
  return `${separator}format_opts=format_whitelist=${MOVIE_WHITELIST.replaceAll(',', '\\,')}`;
}

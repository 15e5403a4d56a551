/**
 * Validates an argv: decides whether it may run in a session, and builds the arguments that actually run. The validator
 * is pure, except that it inspects session files. It checks the words, splits them into files and options, checks each
 * option and each file, and finally checks the argv as a whole (an output may not be an input). It stops at the first
 * problem.
 */

import { gpuKindOf, vaapiProblem } from '../gpu.js';
import { checkAvOption } from './av-options.js';
import { type CommandLine, type GivenFile, type GivenOption, splitFfmpeg, splitFfprobe } from './command-line.js';
import { Demand } from './demand.js';
import { demuxerProblem, formatWhitelist, inputKind, outputKind } from './format-policy.js';
import { inputProblem } from './input-check.js';
import { hlsProblem, joinedProblem, teeProblem } from './local-check.js';
import { LOCAL_DEMUXERS, type LocalMode } from './local-policy.js';
import { type CommandModel, type ModelOption, type RebuildOptions, rebuildArgv } from './model.js';
import { checkOption, type OptionContext } from './option-check.js';
import { type NamedAt, outputProblem } from './output-check.js';
import { extensionOf, normalPath } from './path-rules.js';
import { replaceRemoved } from './removed-options.js';
import type { SessionFiles } from './session-files.js';
import { SessionPaths } from './session-paths.js';
import { timeUs } from './time.js';
import { type Denial, denial } from './verdict.js';
import { columnsFor } from './version.js';
import { narrowed, PROTOCOL_WHITELIST, type Whitelists, wideningDenial } from './whitelists.js';
import { checkWords } from './words.js';

/** A request to validate an argv against a session's files. `version` is what `ffmpeg -version` reports. */
export type ArgvQuestion = {
  tool: 'ffmpeg' | 'ffprobe';
  argv: readonly string[];
  files: SessionFiles;
  version: string;
  /** Set for a local job only; see local-policy.ts. */
  local?: LocalMode | undefined;
  /** The session paths of pinned sources, which the sandbox exposes read-only. */
  pinned?: readonly string[] | undefined;
};

/** An accepted argv. Paths are session-relative. */
export type ArgvAllowance = {
  verdict: 'allow';
  model: CommandModel;
  /** Returns the argv to run (without the program), rebuilt from the parsed command in `model`. */
  rebuild(options?: RebuildOptions): string[];
  /** Files that are read: inputs, list entries, fonts, LUTs, subtitles, scripts. */
  inputs: string[];
  /** Files that are written. Some may be templates (`frames/%04d.png`). */
  outputs: string[];
  /** The pinned sources that this argv might overwrite. The caller replaces these pins with copies. */
  pinnedOutputs: string[];
  /** Names of the filters in all graphs. */
  filters: string[];
  /** Folders of outputs that do not exist yet; ffmpeg does not create them. */
  missingFolders: string[];
  /** Length of the longest output in microseconds, from -t or -to. */
  expectedDurationUs: number | undefined;
  /** Whether the argv has a -progress of its own. */
  wantsProgress: boolean;
  /** A notice for the user about each option that was replaced because this release of ffmpeg may lack it. */
  notices: string[];
};

/** Allowed, or refused with a reason. */
export type ArgvVerdict = ArgvAllowance | Denial;

/**
 * Validates an argv (remote specification, "Media session ops and argv validation"; refusals are `argv_not_allowed`).
 */
export function checkArgv(question: ArgvQuestion): ArgvVerdict {
  const bad = checkWords(question.argv);
  if (bad !== undefined) return bad;
  const split =
    question.tool === 'ffmpeg' ? splitFfmpeg(question.argv, question.local !== undefined) : splitFfprobe(question.argv);
  if (!split.ok) return split.denial;
  const paths = new SessionPaths(question.files, question.local);
  const context: OptionContext = {
    tool: question.tool,
    paths,
    demand: new Demand(),
    columns: columnsFor(question.version),
    filters: new Map(),
    scalers: 0,
    stdout: false,
  };
  const checked = checkLine(question.tool, split.line, context);
  if ('verdict' in checked) return checked;
  const { model, notices } = replaceRemoved(checked, context.columns);
  const gpu = vaapiProblem(model);
  if (gpu !== undefined) {
    const index = question.argv.findIndex((word) => gpuKindOf(word) === 'vaapi');
    return denial(gpu, index, question.argv[index] ?? '');
  }
  const overlap = paths.overlap();
  if (overlap !== undefined) {
    const output = split.line.files.findLast(
      ({ kind, name }) => kind === 'output' && normalPath(name) === overlap.path,
    );
    const index = output?.index ?? question.argv.findIndex((word) => word.includes(overlap.path));
    return denial(overlap, index, index < 0 ? overlap.path : (question.argv[index] ?? ''));
  }
  const durations = model.files.flatMap((file) =>
    file.role === 'output' && file.durationUs !== undefined ? [file.durationUs] : [],
  );
  return {
    verdict: 'allow',
    model,
    notices,
    rebuild: (options) => rebuildArgv(model, options),
    inputs: paths.inputs,
    outputs: paths.outputs,
    pinnedOutputs: question.pinned?.filter((path) => paths.mayWrite(path)) ?? [],
    filters: [...context.filters.keys()],
    missingFolders: paths.missingFolders,
    expectedDurationUs: durations.length === 0 ? undefined : Math.max(...durations),
    wantsProgress: model.global.some((option) => option.name === 'progress'),
  };
}

function checkLine(tool: 'ffmpeg' | 'ffprobe', line: CommandLine, context: OptionContext): CommandModel | Denial {
  const global: ModelOption[] = [];
  for (const option of line.global) {
    const checked = checkOption(option, 'global', context);
    if ('verdict' in checked) return checked;
    global.push(checked);
  }
  if (tool === 'ffmpeg' && line.files.length === 0)
    return denial(
      { rule: 'argv.no-file', message: 'there is no input and no output; add "-i FILE" and the name of an output' },
      -1,
      '',
    );
  if (tool === 'ffprobe' && line.files.length === 0)
    return denial({ rule: 'argv.no-file', message: 'the input is missing; add the name of a file' }, -1, '');
  const files: CommandModel['files'][number][] = [];
  for (const file of line.files) {
    const demanding = file.kind === 'input' ? context.demand.input() : context.demand.output();
    if (demanding !== undefined) return denial(demanding, file.index, file.name);
    const checked = file.kind === 'input' ? checkInput(file, context) : checkOutput(file, context);
    if ('verdict' in checked) return checked;
    files.push(checked);
  }
  const trailing: ModelOption[] = [];
  for (const option of line.trailing ?? []) {
    const checked = checkOption(option, 'output', context);
    if ('verdict' in checked) return checked;
    trailing.push(checked);
  }
  return { tool, global, files, trailing, stdout: context.stdout ? 'used' : 'free', scalers: context.scalers };
}

/** Returns the last option of this name, which is the one that ffmpeg uses. */
function last(options: readonly GivenOption[], name: string): GivenOption | undefined {
  return options.findLast((option) => option.name === name);
}

function checkInput(file: GivenFile, context: OptionContext): CommandModel['files'][number] | Denial {
  const format = last(file.options, 'f');
  const { paths } = context;
  const isHls =
    paths.local === 'typed' && (format === undefined ? extensionOf(file.name) === 'm3u8' : format.value === 'hls');
  const kind = inputKind(isHls ? undefined : format?.value);
  if (!kind.ok) return denial(kind.problem, (format?.index ?? -1) + 1, format?.value ?? '');
  for (const option of file.options) {
    if (option.name !== 'f' || option === format) continue;
    const problem =
      option.value === 'lavfi' || option.value === 'concat' ? undefined : demuxerProblem(option.value ?? '');
    if (problem !== undefined) return denial(problem, option.index + 1, option.value ?? '');
  }
  const options: ModelOption[] = [];
  for (const option of file.options) {
    const checked = checkOption(option, 'input', context);
    if ('verdict' in checked) return checked;
    options.push(checked);
  }
  const widening = paths.local === undefined ? wideningDenial(file.options, kind.kind) : undefined;
  if (widening !== undefined) return widening;
  const more = paths.local === 'typed' && kind.demuxer === undefined ? `,${LOCAL_DEMUXERS}` : '';
  const formats = formatWhitelist(kind.kind, kind.demuxer) + more;
  const lists = (protocolWhitelist: string, formatWhitelist: string): Whitelists =>
    narrowed({ protocolWhitelist, formatWhitelist }, file.options);
  const input = {
    role: 'input',
    name: file.name,
    kind: kind.kind,
    options,
    ...lists(PROTOCOL_WHITELIST, formats),
  } as const;
  if (isHls) {
    const problem = hlsProblem(file.name, paths);
    if (problem !== undefined) return denial(problem, file.index, file.name);
    return { ...input, ...lists(`${PROTOCOL_WHITELIST},crypto`, `hls,${formats}`) };
  }
  if (paths.local !== undefined && (kind.kind === 'media' || kind.kind === 'raw')) {
    if (file.name === 'pipe:0') return input;
    if (file.name.startsWith('concat:')) {
      const problem = joinedProblem(file.name, paths);
      if (problem !== undefined) return denial(problem, file.index, file.name);
      return { ...input, ...lists(`${PROTOCOL_WHITELIST},concat`, formats) };
    }
  }
  const glob = last(file.options, 'pattern_type')?.value === 'glob';
  const checked = inputProblem(file.name, { kind: kind.kind, demuxer: kind.demuxer, glob }, context);
  if (!checked.ok) return denial(checked.problem, file.index, file.name);
  return { ...input, name: checked.name };
}

function checkOutput(file: GivenFile, context: OptionContext): CommandModel['files'][number] | Denial {
  const format = last(file.options, 'f');
  const kind = outputKind(format?.value, extensionOf(file.name));
  if (file.name === '')
    return denial(
      {
        rule: 'path.empty',
        message: 'the word is empty, and ffmpeg would take it for the name of an output; remove it',
      },
      file.index,
      '',
    );
  const named: NamedAt[] = [];
  const options: ModelOption[] = [];
  for (const option of file.options) {
    const checked = checkOption(option, 'output', context);
    if ('verdict' in checked) return checked;
    options.push(checked);
    if (option.rule !== 'av') continue;
    const av = checkAvOption(option.name, option.value ?? '');
    if (av?.ok === true && av.named !== undefined) named.push({ value: av.named, index: option.index + 1 });
  }
  if (context.paths.local !== undefined && format?.value === 'tee' && named.length === 0) {
    const wrong = teeProblem(file, context.paths);
    if (wrong !== undefined) return denial(wrong, file.index, file.name);
    return { role: 'output', name: file.name, kind: 'segment', muxer: 'tee', options, durationUs: undefined };
  }
  const problem = outputProblem(file, kind, named, context.paths);
  if (problem !== undefined) return denial(problem, problem.index, problem.argument);
  if (!kind.ok)
    return denial(kind.problem, format === undefined ? file.index : format.index + 1, format?.value ?? file.name);
  const length = last(file.options, 't') ?? last(file.options, 'to');
  return {
    role: 'output',
    name: file.name,
    kind: kind.kind,
    muxer: kind.muxer,
    options,
    durationUs: length?.value === undefined ? undefined : timeUs(length.value),
  };
}

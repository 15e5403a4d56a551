/**
 * Renames the files in a user's command, so that every name lies inside the job's work folder.
 *
 * This is needed because the validator accepts only relative paths inside one folder, as in a session. Such a path
 * stays as it is, and stands for the same file below the user's working directory. A file elsewhere, or with a name
 * that ffmpeg would misread (`12:30.mov`), gets another name. The validator's own parsers find the names; list-names.ts
 * and graph-names.ts look inside concat lists and filtergraphs.
 */
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MAX_GRAPH_CHARACTERS } from '@reelhost/media/filtergraph';
import { checkAvOption } from '../core/argv/av-options.js';
import { type GivenFile, type GivenOption, splitFfmpeg } from '../core/argv/command-line.js';
import { outputKind } from '../core/argv/format-policy.js';
import { STATS_PARAMETER, splitTeeTarget } from '../core/argv/local-policy.js';
import { extensionOf } from '../core/argv/path-rules.js';
import { PICTURE } from '../core/argv/session-paths.js';
import { columnsFor } from '../core/argv/version.js';
import { renameInGraph } from './graph-names.js';
import { renameInList } from './list-names.js';
import { isFile, type LocalNames, NewNames } from './local-names.js';

/** An argv with safe names. `typed` has the user's name for each new one. */
export interface RenamedArgv {
  readonly argv: readonly string[];
  readonly names: LocalNames;
  readonly typed: Map<string, string>;
}

/** The functions that give each file its new name. */
export type Namer = Pick<NewNames, 'input' | 'inFolder' | 'folder' | 'output'>;

interface Renaming {
  readonly names: NewNames;
  /** A folder for rewritten lists and scripts. */
  readonly scratch: string;
  readonly columns: readonly number[];
}

/**
 * Gives a safe name to each file of the argv that needs one. An argv that does not parse stays as it is, and the
 * validator refuses it later.
 */
export function renameFiles(typedArgv: readonly string[], cwd: string, scratch: string, version: string): RenamedArgv {
  const argv = [...typedArgv];
  const split = splitFfmpeg(argv, true);
  const { files, global } = split.ok ? split.line : { files: [], global: [] };
  const fileNames = files.map(({ name }) => name);
  const names = new NewNames(cwd, fileNames);
  const renaming = { names, scratch, columns: columnsFor(version) };
  for (const option of [...global, ...files.flatMap(({ options }) => options)])
    if (option.value !== undefined)
      argv[option.index + 1] = isGraphScript(option)
        ? renameScript(option, option.value, renaming)
        : renameValue(option, option.value, names, renaming.columns);
  for (const file of files)
    argv[file.index] = file.kind === 'input' ? renameInput(file, renaming) : renameOutput(file, names);
  return { argv, names: { cwd, given: names.given }, typed: names.typed };
}

/** Puts the user's names back into a message or log. Longer names go first, because one name may begin with another. */
export function withTypedNames(text: string, { typed }: Pick<RenamedArgv, 'typed'>): string {
  const names = [...typed].sort(([a], [b]) => b.length - a.length);
  return names.reduce((shown, [name, word]) => shown.replaceAll(name, () => word), text);
}

/** Renames the files in an option's value, except a filter script. It accesses no disk, unless `names` does. */
export function renameValue(
  { name, rule }: GivenOption,
  value: string,
  names: Namer,
  columns: readonly number[],
): string {
  if (rule === 'av') {
    const verdict = checkAvOption(name, value);
    return verdict?.ok === true && verdict.named?.use === 'output' ? names.output(value, true) : value;
  }
  const kind = rule.arity === 1 ? rule.value : undefined;
  if (kind === 'graph') return renameInGraph(value, names, columns);
  if (kind === 'write-file' || kind === 'passlog') return names.output(value, kind === 'passlog');
  // Keep the base name, because an attachment is stored under it.
  if (kind === 'read-file') return names.inFolder(value);
  if (kind === 'params-with-stats')
    return value.replace(STATS_PARAMETER, (_all, log: string) => `stats=${names.output(log, true)}`);
  return value;
}

/** Whether the option's value is a file that holds a filtergraph. */
export function isGraphScript({ rule }: GivenOption): boolean {
  return rule !== 'av' && rule.arity === 1 && rule.value === 'graph-script';
}

function renameScript({ index }: GivenOption, value: string, { names, scratch, columns }: Renaming): string {
  const path = names.pathOf(value);
  const script = isFile(path) && statSync(path).size <= MAX_GRAPH_CHARACTERS ? readFileSync(path, 'utf8') : '';
  const graph = renameInGraph(script, names, columns);
  if (graph === script) return names.input(value);
  const copy = join(scratch, `${index}.txt`);
  writeFileSync(copy, graph, { mode: 0o600 });
  return names.file(copy, value);
}

function renameInput(file: GivenFile, { names, scratch, columns }: Renaming): string {
  const { name } = file;
  const format = formatOf(file);
  if (format === 'lavfi') return renameInGraph(name, names, columns);
  const path = names.pathOf(name);
  if (!isFile(path)) {
    if (!name.startsWith('concat:')) return names.input(name);
    const parts = name.slice('concat:'.length).split('|');
    return `concat:${parts.map((part) => names.input(part)).join('|')}`;
  }
  if (format === 'concat') {
    const list = renameInList(path, join(scratch, `${file.index}.txt`), names);
    if (list !== undefined) return names.file(list, name);
  }
  const namesOthers = format === 'concat' || format === 'hls' || extensionOf(name) === 'm3u8';
  return namesOthers ? names.inFolder(name) : names.input(name);
}

/** Renames the files of one output. It accesses no disk, unless `names` does. */
export function renameOutput(file: GivenFile, names: Pick<Namer, 'output'>): string {
  const format = formatOf(file);
  // The null muxer opens nothing, whatever the name: /dev/null, NUL.
  if (format === 'null') return '-';
  if (format === 'tee') {
    const targets = file.name.split('|').map(splitTeeTarget);
    return targets.map(({ options, name }) => options + names.output(name, true)).join('|');
  }
  const choice = outputKind(format, extensionOf(file.name));
  const isPlaylist = choice.ok && choice.kind !== 'file' && choice.kind !== 'image';
  // Treat a percent sign as a numbering field only in the name of an image. In any other name it is plain text.
  const isImage = (choice.ok && choice.kind === 'image') || PICTURE.test(extensionOf(file.name));
  return names.output(file.name, isPlaylist || (isImage && /%\d{0,3}[dYHMSs]/.test(file.name)));
}

/** The value of the file's `-f`. */
export function formatOf({ options }: GivenFile): string | undefined {
  return options.findLast(({ name }) => name === 'f')?.value;
}

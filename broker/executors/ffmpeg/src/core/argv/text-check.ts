/**
 * Validates a local command from its words alone, so that a mistake is refused at submission. It must never refuse an
 * argv that `checkArgv` could allow for some files and some release of ffmpeg.
 */
import { type CommandLine, EXIT_OPTIONS, type GivenFile, splitFfmpeg } from './command-line.js';
import { Demand } from './demand.js';
import { checkGraph } from './filter-check.js';
import { outputKind } from './format-policy.js';
import { checkOption, type OptionContext, type OptionPosition } from './option-check.js';
import { extensionOf } from './path-rules.js';
import type { SessionFiles } from './session-files.js';
import { SessionPaths } from './session-paths.js';
import { FILTER_VERSIONS } from './tables/filters.js';
import { type Denial, denial } from './verdict.js';

/**
 * Matches the validator's rules about files. The check at submission ignores them, because the executor renames files
 * before it validates them, and a filter script may not exist yet.
 */
const ABOUT_FILES = /^(?:path|pattern|content)\./;
const NO_FILES: SessionFiles = { facts: () => ({ kind: 'absent' }), head: () => undefined, names: () => [] };

/** Accepts every file, so that the check of a filtergraph goes on to its end. */
class AnyPaths extends SessionPaths {
  override input(): undefined {}
  override folder(): undefined {}
  override output(): undefined {}
}

/** The first mistake in an argv as the user typed it, if it has one. */
export function checkText(argv: readonly string[]): Denial | undefined {
  // Accept an argv with an informational option such as `-version`, because it may run without validation.
  if (argv.some((word) => word.startsWith('-') && EXIT_OPTIONS.has(word.slice(1)))) return undefined;
  const split = splitFfmpeg(argv, true);
  if (!split.ok) return split.denial;
  let found: Denial | undefined;
  for (const column of FILTER_VERSIONS.keys()) {
    const context: OptionContext = {
      tool: 'ffmpeg',
      paths: new AnyPaths(NO_FILES, 'typed'),
      demand: new Demand(),
      columns: [column],
      filters: new Map(),
      scalers: 0,
      stdout: false,
    };
    found = denialsOf(split.line, context).find(({ rule }) => !ABOUT_FILES.test(rule));
    if (found === undefined) break;
  }
  return found;
}

function denialsOf(line: CommandLine, context: OptionContext): Denial[] {
  const ofOptions = (options: CommandLine['global'], position: OptionPosition): Denial[] =>
    options.map((option) => checkOption(option, position, context)).filter((checked) => 'verdict' in checked);
  return [
    ...ofOptions(line.global, 'global'),
    ...line.files.flatMap((file) => [...ofOptions(file.options, file.kind), ...ofName(file, context)]),
    ...ofOptions(line.trailing ?? [], 'output'),
  ];
}

/**
 * Checks the name of a lavfi input, which is a filtergraph, or the extension of an output, which selects its format.
 */
function ofName({ kind, name, index, options }: GivenFile, context: OptionContext): Denial[] {
  const format = options.findLast((option) => option.name === 'f')?.value;
  if (kind === 'input' && format === 'lavfi') {
    const graph = checkGraph(name, context);
    return graph.ok ? [] : [denial(graph.problem, index, name)];
  }
  // Check the extension only of an output file without `-f`. Streams and URLs have rules of their own.
  if (kind === 'input' || format !== undefined || extensionOf(name) === '' || name.includes(':')) return [];
  const choice = outputKind(undefined, extensionOf(name));
  return choice.ok ? [] : [denial(choice.problem, index, name)];
}

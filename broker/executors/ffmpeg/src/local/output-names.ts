/** Reads from a local command which files it writes, without running it. */
import { splitFfmpeg } from '../core/argv/command-line.js';
import { renameOutput } from './names.js';

interface OutputName {
  readonly name: string;
  /** Whether the muxer fills in fields such as `%03d`, which are plain text in any other name. */
  readonly isTemplate: boolean;
  /** The numbers with which a sequence of this output can begin. */
  readonly firstNumbers: readonly string[];
}

/** Lists the outputs, including those of `tee`. Returns undefined for a command that no job would accept. */
export function outputNamesOf(argv: readonly string[]): OutputName[] | undefined {
  const split = splitFfmpeg(argv, true);
  if (!split.ok) return undefined;
  const found: OutputName[] = [];
  for (const file of split.line.files.filter(({ kind }) => kind === 'output')) {
    const start = file.options.findLast(({ name }) => name.endsWith('start_number'))?.value;
    const output = (name: string, isTemplate: boolean): string => {
      found.push({ name, isTemplate, firstNumbers: start === undefined ? ['1', '0'] : [start] });
      return name;
    };
    renameOutput(file, { output });
  }
  return found;
}

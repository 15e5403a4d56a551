/** Lists the options that take a filtergraph, and their counterparts that read it from a file. */
import { FFMPEG_CLI } from './tables/cli.js';
import { columnsFor } from './version.js';

/** Longest argument that Linux passes to a program, in bytes. */
export const MAX_ARGUMENT_BYTES = 131_071;

/** For each graph option, the option that reads its graph from a file in releases before 7.0. */
const SCRIPT_OPTIONS: ReadonlyMap<string, string> = new Map([
  ['-filter_complex', '-filter_complex_script'],
  ['-lavfi', '-filter_complex_script'],
  ['-filter', '-filter_script'],
  ['-vf', '-filter_script:v'],
  ['-af', '-filter_script:a'],
]);

const withoutSpecifier = (word: string): string => word.split(':', 1)[0] ?? '';

/** Whether the value of this option, such as `-filter:v`, is a filtergraph. */
export function isGraphOption(word: string): boolean {
  return SCRIPT_OPTIONS.has(withoutSpecifier(word));
}

/**
 * Returns the counterpart of the graph option `word` that reads the graph from a file in this version of ffmpeg. For
 * `-vf`, that is `-filter_script:v` or `-/vf`.
 */
export function scriptOption(word: string, version: string): string {
  const columns = columnsFor(version);
  // Treat a git snapshot of unknown age as a release before 7.0.
  const isOld = columns[0] === 0 || columns.every((column) => FFMPEG_CLI['filter_script']?.[column] !== '-');
  if (!isOld) return `-/${word.slice(1)}`;
  const name = withoutSpecifier(word);
  return SCRIPT_OPTIONS.get(name) + (name === '-filter' ? word.slice(name.length) : '');
}

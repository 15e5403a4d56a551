/** Renames the files in a filtergraph: subtitles, fonts, LUTs, statistics. Filters without such a file stay as typed. */

import { mapArguments } from '@reelhost/media/filtergraph';
import { filterTable } from '../core/argv/filter-table.js';
import { localFileOptions } from '../core/argv/local-policy.js';
import type { NewNames } from './local-names.js';

/** The functions that return the new name of an input file, a folder and an output file. */
export type GraphNames = Pick<NewNames, 'input' | 'folder' | 'output'>;

/**
 * Returns the filtergraph with its file names replaced through `names`. `columns` identifies ffmpeg's release (see
 * `columnsFor`), which decides the option that a positional argument of a filter sets.
 */
export function renameInGraph(text: string, names: GraphNames, columns: readonly number[]): string {
  return mapArguments(text, (name, { key, value }, position) => {
    const use = localFileOptions(name)?.[key ?? filterTable(name, columns)?.byPlace[position]?.[0] ?? ''];
    if (use === 'read' || use === 'read-media') return names.input(value);
    if (use === 'read-directory') return names.folder(value);
    if (use !== 'write' && use !== 'write-or-stdout') return value;
    const output = names.output(value);
    return output === 'pipe:1' ? '-' : output;
  });
}

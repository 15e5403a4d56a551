/** Renames the files in a filtergraph: subtitles, fonts, LUTs, statistics. Filters without such a file stay as typed. */

import { mapArguments } from '@reelhost/media/filtergraph';
import { filterTable } from '../core/argv/filter-table.js';
import { localFileOptions } from '../core/argv/local-policy.js';
import type { NewNames } from './local-names.js';

/** The functions that return a file's new name, one for each use. */
export type GraphNames = Pick<NewNames, 'input' | 'folder' | 'output'>;

/** `columns` selects the release of ffmpeg, which decides what a value without a name means. */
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

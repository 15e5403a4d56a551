/** Renames the files in a filtergraph: subtitles, fonts, LUTs, statistics. Filters without such a file stay as typed. */
import { filterTable } from '../core/argv/filter-table.js';
import { parseGraph } from '../core/argv/filtergraph.js';
import { localFileOptions } from '../core/argv/local-policy.js';
import type { NewNames } from './local-names.js';

/** `columns` selects the release of ffmpeg, which decides what a value without a name means. */
export function renameInGraph(text: string, names: NewNames, columns: readonly number[]): string {
  const graph = parseGraph(text);
  if (!graph.ok) return text;
  return graph.filters.reduceRight((whole, { name, args, argsStart, argsEnd }) => {
    const uses = localFileOptions(name);
    if (uses === undefined) return whole;
    const renamed = args.map(({ key, value }, place) => {
      const use = uses[key ?? filterTable(name, columns)?.byPlace[place]?.[0] ?? ''];
      if (use === 'read' || use === 'read-media') return { key, value: names.input(value) };
      if (use === 'read-directory') return { key, value: names.folder(value) };
      if (use !== 'write' && use !== 'write-or-stdout') return { key, value };
      const output = names.output(value);
      return { key, value: output === 'pipe:1' ? '-' : output };
    });
    if (renamed.every(({ value }, at) => value === args[at]?.value)) return whole;
    const pairs = renamed.map(({ key, value }) => `${key === undefined ? '' : `${key}=`}${escaped(value)}`);
    return whole.slice(0, argsStart) + escaped(pairs.join(':')) + whole.slice(argsEnd);
  }, text);
}

/** One level of ffmpeg's quoting. */
function escaped(text: string): string {
  return text.replace(/[\\':=,;[\] \t\r\n]/g, '\\$&');
}

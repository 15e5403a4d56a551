/** Replaces options that newer releases of ffmpeg dropped, so that one argv runs on every host of a mixed fleet. */
import type { CommandModel, ModelOption } from './model.js';
import { FFMPEG_CLI } from './tables/cli.js';

/**
 * Each option that ffmpeg has removed, and its replacement. The two script options need no rewriting here, because
 * option-check.ts replaces a filter script with its text.
 */
const SUCCESSORS: ReadonlyMap<string, string> = new Map([
  ['vsync', '-fps_mode'],
  ['absf', '-bsf:a'],
  ['vbsf', '-bsf:v'],
  ['filter_script', '-/filter'],
  ['filter_complex_script', '-/filter_complex'],
]);
const NUMBERED_MODES = ['auto', 'passthrough', 'cfr', 'vfr'];

/**
 * Replaces the options that any of the ffmpeg releases in `columns` has removed (see version.ts). Returns the new
 * command, and a notice for each replaced option.
 */
export function replaceRemoved(
  model: CommandModel,
  columns: readonly number[],
): { model: CommandModel; notices: string[] } {
  const mayLack = (name: string): boolean => columns.some((column) => FFMPEG_CLI[name]?.[column] === '-');
  const isRemoved = (name: string): boolean =>
    SUCCESSORS.has(name) && mayLack(name) && !(name === 'vsync' && mayLack('fps_mode'));
  const options = [...model.global, ...model.files.flatMap((file) => file.options)];
  const removed = new Set(options.map(({ name }) => name).filter(isRemoved));
  const vsync = removed.has('vsync') ? model.global.findLast(({ name }) => name === 'vsync')?.words[1] : undefined;
  // Replace the global -vsync with an -fps_mode that comes first in each output, so that the output's own one wins.
  const modes: ModelOption[] =
    vsync === undefined ? [] : [{ name: 'fps_mode', words: ['-fps_mode', NUMBERED_MODES[Number(vsync) + 1] ?? vsync] }];
  const renamed = ({ name, words }: ModelOption): ModelOption =>
    removed.has(name) && name.endsWith('bsf')
      ? { name: 'bsf', words: words.with(0, SUCCESSORS.get(name) ?? '') }
      : { name, words };
  return {
    model: {
      ...model,
      global: model.global.filter(({ name }) => name !== 'vsync' || vsync === undefined),
      files: model.files.map((file) =>
        file.role === 'input' ? file : { ...file, options: [...modes, ...file.options.map(renamed)] },
      ),
    },
    notices: [...removed].map((name) => `newer releases of ffmpeg lack -${name}; it ran as ${SUCCESSORS.get(name)}`),
  };
}

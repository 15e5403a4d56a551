/**
 * Describes for `reelhost doctor` what a task's configuration does not reveal: the paths that its sandbox shows
 * although the owner has not named them, and the hidden paths that the program may need.
 */
import { basename, dirname, isAbsolute, join } from 'node:path';
import { isWithin } from '@reelhost/daemon/tasks/task-sandbox';
import { shortList } from '../files/output-rule.js';
import { SYSTEM } from './profile.js';
import { outermost, routesOf } from './route.js';
import type { TaskView } from './task-view.js';

/**
 * Returns phrases for the output of `doctor`, such as `hidden fonts: ~/design`, one for each non-empty list of paths.
 * @param path the value of `PATH`
 */
export async function surveyOf({ layout, home, inferred, otherFonts }: TaskView, path: string): Promise<string[]> {
  const searched = await routesOf(path.split(':').filter((folder) => isAbsolute(folder)));
  const lists = {
    'it also sees': inferred.map(({ real }) => real).filter((real) => !SYSTEM.some((part) => isWithin(real, part))),
    'hidden folders of PATH:': searched.map(({ real }) => real).filter((real) => !layout.has(real)),
    'hidden fonts:': otherFonts.filter((real) => !layout.has(real)),
  };
  const short = (real: string): string => (real.startsWith(`${home}/`) ? `~${real.slice(home.length)}` : real);
  return Object.entries(lists)
    .filter(([, paths]) => paths.length > 0)
    .map(([label, paths]) => `${label} ${shortList(byFolder(outermost(paths).map(short))).join(', ')}`);
}

/** Groups paths by their folder, so that `a/bin` and `a/lib` become `a/{bin,lib}`. */
function byFolder(paths: readonly string[]): string[] {
  return [...new Set(paths.map((path) => dirname(path)))].map((folder) => {
    const names = paths.filter((path) => dirname(path) === folder).map((path) => basename(path));
    return join(folder, names.length > 1 ? `{${shortList(names).join(',')}}` : names.join());
  });
}

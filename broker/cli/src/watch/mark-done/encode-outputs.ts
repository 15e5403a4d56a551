/** Tells `--mark-done` which outputs of a file's encode are missing, by the names that the encode would give them. */
import { existsSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { fillIn } from '../../config/presets.js';
import { fitOutName } from '../jobs/feed.js';
import { stemOf } from '../records/out-names.js';
import type { WatchedFile } from '../scan/folder.js';

/** Returns the file's missing outputs, relative to the output folder. */
export type FindMissing = (file: WatchedFile) => string[];

const NUMBER_FIELD = /%(\d{0,2})d/;

/**
 * @returns undefined if the names cannot be known, as for a command that puts the time or a stream's name into all of
 * them
 */
export async function missingOutputs(template: readonly string[], out: string): Promise<FindMissing | undefined> {
  const { outputNamesOf } = await import('@reelhost/executor-ffmpeg/internal');
  const outputs = (outputNamesOf(template) ?? [])
    .filter(({ name }) => name.includes('{out}'))
    .map(({ name, isTemplate, firstNumbers }) => (isTemplate ? firstNamesOf(name, firstNumbers) : [name]))
    .filter((names) => names.length > 0);
  if (outputs.length === 0) return undefined;
  return ({ name, path }) => {
    const base = join(out, fitOutName(stemOf(name), template));
    return outputs
      .map((names) => fillIn(names, path, base).map((each) => resolve(out, each.replace(/^file:/, ''))))
      .filter((paths) => !paths.some((each) => existsSync(each)))
      .map(([usual = '']) => relative(out, usual));
  };
}

/** Returns the names that a template's first file can have, or none if it has a field other than a number. */
function firstNamesOf(name: string, firstNumbers: readonly string[]): string[] {
  return firstNumbers
    .map((first) => name.replace(NUMBER_FIELD, (_, digits: string) => first.padStart(Number(digits), '0')))
    .filter((each) => !each.includes('%'));
}

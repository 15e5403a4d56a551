/**
 * Checks a local job's inputs and outputs that each refer to several files: `concat:`, HLS playlists and the tee muxer.
 */
import { checkAvOption } from './av-options.js';
import type { GivenFile } from './command-line.js';
import { decodeUtf8, MAX_LIST_BYTES } from './concat-list.js';
import { outputKind } from './format-policy.js';
import { splitTeeTarget } from './local-policy.js';
import { outputProblem } from './output-check.js';
import { extensionOf, normalPath, parentOf, pathProblem } from './path-rules.js';
import type { SessionPaths } from './session-paths.js';
import type { Problem } from './verdict.js';

/** Checks `concat:a.ts|b.ts`. */
export function joinedProblem(name: string, paths: SessionPaths): Problem | undefined {
  return firstProblem(name.slice('concat:'.length).split('|'), (part) => paths.input(part, 'media'));
}

/**
 * Checks an HLS playlist and every file that it names. Those files must be below the playlist's folder, because a
 * downloaded playlist is untrusted.
 */
export function hlsProblem(name: string, paths: SessionPaths, isVariant = false): Problem | undefined {
  const content = paths.content(name, MAX_LIST_BYTES);
  if (!content.ok) return content.problem;
  const entries = decodeUtf8(content.bytes)
    .split(/[\r\n\0]/)
    .flatMap((line) => {
      if (!line.startsWith('#')) return line.trim() === '' ? [] : [line.trimEnd()];
      const [, ...uris] = line.split('URI=');
      return uris.map((rest) => (rest.startsWith('"') ? rest.split('"')[1] : rest.split(',')[0]) ?? '');
    });
  return firstProblem(entries, (entry) => {
    if (pathProblem(entry) !== undefined)
      return { rule: 'content.playlist', message: `the playlist names "${entry}", which is no file below its folder` };
    const path = `./${parentOf(normalPath(name))}/${entry}`;
    const normal = normalPath(path);
    return extensionOf(entry) === 'm3u8' && !isVariant ? hlsProblem(normal, paths, true) : paths.input(normal, 'media');
  });
}

/** Checks `a.mkv|[f=mpegts]b.ts`. */
export function teeProblem(file: GivenFile, paths: SessionPaths): Problem | undefined {
  return firstProblem(file.name.split('|'), (target) => {
    const { options, name } = splitTeeTarget(target);
    const pairs = options
      .slice(1, -1)
      .split(':')
      .filter((pair) => pair !== '')
      .map((pair) => pair.split('='));
    if (/['\\]|^\s/.test(target) || !pairs.every(isTeeOption))
      return { rule: 'params.key', message: 'a tee target may have no quotes, escapes or options that name files' };
    const choice = outputKind(pairs.findLast(([key]) => key === 'f')?.[1], extensionOf(name));
    return choice.ok ? outputProblem({ ...file, name }, choice, [], paths) : choice.problem;
  });
}

function isTeeOption([key = '', ...value]: readonly string[]): boolean {
  if (/^(?:f|select|onfail|bsfs(?:\/\w+)?)$/.test(key)) return true;
  const verdict = checkAvOption(key, value.join('='));
  return verdict?.ok === true && verdict.named === undefined;
}

function firstProblem(names: readonly string[], check: (name: string) => Problem | undefined): Problem | undefined {
  for (const name of names) {
    const problem = check(name);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/**
 * Decides from the text alone whether a path stays inside a session directory. The rules are the same on every system.
 *
 * It refuses anything that a tool or decoder could later read as leaving the directory: absolute paths, Windows drives
 * and streams (`:`), `..`, a leading `~`, percent-encoded dots and separators, invisible characters, and look-alikes
 * that Unicode normalisation turns into a separator or `..`. It never repairs a path, and only drops empty and `.`
 * components. Names that only Windows reserves, such as `NUL`, are allowed.
 */
import { isWellFormed, utf8Bytes } from './unicode.js';

/** The longest path, in bytes of UTF-8. */
export const MAX_WORKSPACE_PATH_BYTES = 1_024;
/** The longest component of a path, in bytes of UTF-8. */
export const MAX_WORKSPACE_NAME_BYTES = 255;

/** Why a path is refused: the name of the rule, and a message that says what is wrong and what to write instead. */
export type WorkspacePathProblem = { readonly rule: string; readonly message: string };

/** The components of a valid path, or the message that says why the path is refused. */
export type WorkspacePathResult =
  | { readonly ok: true; readonly parts: readonly string[] }
  | { readonly ok: false; readonly problem: string };

const INVISIBLE = /[\u0000-\u001f\u007f-\u009f\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\ufeff]/;
/**
 * Matches a zero-width joiner or non-joiner that is not between two non-ASCII characters. The others are allowed,
 * because Persian and Indic words and emoji need them.
 */
const STRAY_JOINER = /(^|[\u0000-\u007f\u200c\u200d])[\u200c\u200d]|[\u200c\u200d]($|[\u0000-\u007f])/;
/** Encoded dots, separators and NUL, also when the percent sign is encoded again. */
const ESCAPED = /%(?:25)*(?:2e|2f|5c|00)/i;

const problem = (rule: string, message: string): WorkspacePathProblem => ({ rule, message });

/** Returns why `path` is refused as a path in a session, or undefined if it is valid. */
export function workspacePathProblem(path: string): WorkspacePathProblem | undefined {
  if (path === '') return problem('empty', 'a path is missing; name a file of the session, such as "clip.mp4"');
  if (!isWellFormed(path)) return problem('unicode', 'the path is not valid Unicode');
  if (utf8Bytes(path) > MAX_WORKSPACE_PATH_BYTES)
    return problem('long', `a path may have ${MAX_WORKSPACE_PATH_BYTES} bytes`);
  if (INVISIBLE.test(path) || STRAY_JOINER.test(path))
    return problem('invisible', 'a path may not contain control, direction or zero-width characters');
  if (path.includes(':')) return problem('colon', 'a path may not contain ":"');
  if (path.includes('\\')) return problem('backslash', 'a path may not contain a backslash; separate folders with "/"');
  if (path.startsWith('/'))
    return problem('absolute', 'absolute paths are not allowed; write the path relative to the session directory');
  if (path.startsWith('~')) return problem('home', 'a path may not begin with "~"; write "./~name"');
  if (path.startsWith('-')) return problem('dash', 'a path may not begin with "-"; write "./-name"');
  if (ESCAPED.test(path))
    return problem('encoded', 'a path may not contain %2e, %2f, %5c or %00; write the characters themselves');
  for (const part of path.split('/')) {
    const wrong = partProblem(part);
    if (wrong !== undefined) return wrong;
  }
  return undefined;
}

function partProblem(part: string): WorkspacePathProblem | undefined {
  if (part === '' || part === '.') return undefined;
  if (part === '..') return problem('parent', '".." is not allowed, not even where the path would stay inside');
  if (utf8Bytes(part) > MAX_WORKSPACE_NAME_BYTES)
    return problem('long', `each part of a path may have ${MAX_WORKSPACE_NAME_BYTES} bytes`);
  const folded = part.normalize('NFKC');
  if (/^\s*\.\.?\s*$/.test(folded) || /[/\\:]/.test(folded))
    return problem('lookalike', 'the path contains look-alikes of ".", "/" or ":"');
  if (folded.endsWith(' '))
    return problem('trailing', 'no part of a path may end with a space, because ffmpeg and other tools drop it');
  return undefined;
}

/** Validates a path and splits it into its components. An empty list means the session directory itself. */
export function readWorkspacePath(path: unknown): WorkspacePathResult {
  if (typeof path !== 'string') return { ok: false, problem: 'a path must be a string' };
  const wrong = workspacePathProblem(path);
  if (wrong !== undefined) return { ok: false, problem: wrong.message };
  return { ok: true, parts: path.split('/').filter((part) => part !== '' && part !== '.') };
}

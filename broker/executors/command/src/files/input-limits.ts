/** Checks the number, the size and the paths of a job's inputs against their limits. */
import type { InputLimits } from '@reelhost/daemon/tasks/offered-args';

/**
 * The maximum length of an input's relative path. This limit and the next are low enough that the path still works on a
 * runner, where it is appended to the path of a folder in the session.
 */
const MAX_PATH_BYTES = 3_000;
const MAX_PATH_DEPTH = 128;
const MAX_NAME_BYTES = 255;

/** Returns a message if the totals exceed a limit. The message ends with the advice to raise that limit. */
export function excessOf(entries: number, bytes: number, { maxFiles, maxBytes }: InputLimits): string | undefined {
  if (entries > maxFiles) return `the inputs have more than ${maxFiles} files and folders; raise max_input_files`;
  return bytes > maxBytes ? `the inputs have more than ${maxBytes} bytes; raise max_input_bytes` : undefined;
}

/** Returns the reason why a relative path is not allowed for an input, or undefined. */
export function pathProblem(path: string): string | undefined {
  if (Buffer.byteLength(path) > MAX_PATH_BYTES) return `has a path of more than ${MAX_PATH_BYTES} bytes`;
  const names = path.split('/');
  if (names.length > MAX_PATH_DEPTH) return `lies more than ${MAX_PATH_DEPTH} folders deep`;
  if (names.some((name) => Buffer.byteLength(name) > MAX_NAME_BYTES))
    return `has a name of more than ${MAX_NAME_BYTES} bytes`;
  // Reject NUL, empty names, `.` and `..`. Also reject unpaired surrogates, because UTF-8 cannot encode them, so two
  // different names could become the same file name.
  if (/[\0\p{Cs}]/u.test(path) || names.some((name) => /^\.{0,2}$/.test(name))) return 'has an unsafe name';
  return undefined;
}

/** Returns the parent of a relative path, which is empty for a top-level name. */
export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')));
}

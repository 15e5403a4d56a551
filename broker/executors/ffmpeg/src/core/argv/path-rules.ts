/**
 * Decides from its text alone whether a word may name a session file. The word must follow the rules for all session
 * paths, and must not look like a URL, a variable or a device. session-paths.ts checks the files on disk.
 */
import { workspacePathProblem } from '@reelhost/sdk/workspace-path';
import type { Problem } from './verdict.js';

/** Names that ffmpeg takes for a protocol when a comma follows. */
const PROTOCOL_COMMA =
  /^(async|bluray|cache|concat|concatf|crypto|data|fd|ffrtmp|file|ftp|gopher|http|https|hls|md5|mms|pipe|rtmp|rtp|rtsp|sctp|sftp|shared|smb|srt|subfile|tcp|tee|tls|udp|unix|zmq),/i;

/** Why `path` may not name a session file, or undefined. */
export function pathProblem(path: string): Problem | undefined {
  if (/^[a-z0-9+.-]+:/i.test(path) || PROTOCOL_COMMA.test(path))
    return {
      rule: 'path.scheme',
      message: 'URLs and protocols are not allowed; stage the object first, and name it by its session path',
    };
  const problem = workspacePathProblem(path);
  if (problem !== undefined) return { rule: `path.${problem.rule}`, message: problem.message };
  if (/^(\$[A-Za-z_{(]|%[A-Za-z_]\w*%)/.test(path))
    return { rule: 'path.variable', message: 'variables are not expanded; name the file itself' };
  if (/^(con|nul)$/i.test(path))
    return { rule: 'path.device', message: 'this is a device on Windows only; to drop an output, use "-f null -"' };
  return undefined;
}

/** Returns the path without `.` and empty parts. The path must have passed `pathProblem`. */
export function normalPath(path: string): string {
  return path
    .split('/')
    .filter((part) => part !== '' && part !== '.')
    .join('/');
}

/**
 * Folds a path for comparison, by removing differences of case, Unicode composition and zero-width joiners. Two paths
 * with the same result are one file on a file system that ignores those differences.
 */
export function foldedPath(path: string): string {
  return normalPath(path)
    .replace(/[\u200c\u200d]/g, '')
    .normalize('NFC')
    .toUpperCase()
    .toLowerCase()
    .normalize('NFC');
}

/** Folder of a normalised path, `''` at the top. */
export function parentOf(path: string): string {
  const slash = path.lastIndexOf('/');
  return slash < 0 ? '' : path.slice(0, slash);
}

/** Last part of a normalised path. */
export function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

/** Extension in lower case without the dot; `''` when there is none. */
export function extensionOf(path: string): string {
  const name = nameOf(path);
  const dot = name.lastIndexOf('.');
  return dot < 0 ? '' : name.slice(dot + 1).toLowerCase();
}

/** Where an offered job has the copies of its inputs: in `SESSION/task-ID/in`. */
import type { TaskContext } from '@reelhost/sdk';

export const COPY_FOLDER = 'in';

/**
 * Set only for a job that starts among these copies, which are its own to change. The broker says whether a job is the
 * step of a session's op, so no other job gets a folder by choosing its working directory.
 */
export function copyFolderOf({ cwd, stepRules, terms }: TaskContext): string | undefined {
  const sessions = `${terms.sessionsDir}/`;
  if (stepRules?.session_flushed !== true || !cwd?.startsWith(sessions)) return undefined;
  const names = cwd.slice(sessions.length).split('/', 3);
  return names[2] === COPY_FOLDER && !names.includes('..') ? sessions + names.join('/') : undefined;
}

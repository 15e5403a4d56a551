/** Locates the folder in which an offered job has the copies of its inputs: `SESSION/task-ID/in`. */
import { join } from 'node:path';
import type { TaskContext } from '@reelhost/sdk';

/** @param home the name of the run's folder in the session */
export function copyFolderIn(sessionDir: string, home: string): string {
  return join(sessionDir, home, 'in');
}

/**
 * Returns the folder of input copies if the job starts inside it, in which case the job may change them. The broker
 * says whether a job is the step of a session's op, so no other job gets such a folder by choosing its working
 * directory.
 */
export function copyFolderOf({ cwd, stepRules, terms }: TaskContext): string | undefined {
  const sessions = `${terms.sessionsDir}/`;
  if (stepRules?.session_flushed !== true || !cwd?.startsWith(sessions)) return undefined;
  const names = cwd.slice(sessions.length).split('/', 3);
  const [session = '', home = ''] = names;
  const folder = copyFolderIn(sessions + session, home);
  const isPlain = names.length === 3 && !names.includes('..');
  return isPlain && folder === join(sessions, ...names) ? folder : undefined;
}

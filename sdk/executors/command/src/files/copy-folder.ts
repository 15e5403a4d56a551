/** Locates the folder in which an offered job has the copies of its inputs: `SESSION/task-ID/in`. */
import { join } from 'node:path';
import type { TaskContext } from '@reelhost/sdk';

/** @param home the name of the run's folder in the session */
export function copyFolderIn(sessionDir: string, home: string): string {
  return join(sessionDir, home, 'in');
}

/**
 * Returns the folder with an offered job's input copies if the job starts inside that folder; the job may then change
 * the copies. Only a job that the broker marks as a step of a session's op qualifies, so choosing the working directory
 * is not enough.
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

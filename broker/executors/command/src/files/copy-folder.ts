/** Locates the folder in which an offered job has the copies of its inputs: `SESSION/task-ID/in`. */
import { join } from 'node:path';
import type { TaskContext } from '@reelhost/sdk';

/** @param home the name of the `task-ID` folder that this run of an offered task has in the session */
export function copyFolderIn(sessionDir: string, home: string): string {
  return join(sessionDir, home, 'in');
}

/**
 * Returns the folder of an offered job's input copies if the job's working directory is inside it. The job may then
 * change the copies. The broker must also have marked the job as a step of a session's op, so that no other job gains
 * this right just by choosing its working directory.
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

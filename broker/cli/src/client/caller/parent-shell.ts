/**
 * Finds the shell that started this command. The broker uses the shell's pid to tell why a step was stopped. A step
 * that its script ran as a background server runs again in the next attempt, but one that `timeout` stopped
 * counts as a failure, which is replayed if the script continued after it.
 */
import { programName } from '@reelhost/daemon/platform/processes';

const SHELL = /^(a|ba|da|k|mk|z)?sh\b/;

/**
 * Returns the parent's pid if the parent is a shell. Other programs do not count, because they may run unrelated steps
 * side by side.
 */
export function parentShell(): number | undefined {
  const { ppid } = process;
  return SHELL.test(programName(ppid) ?? '') ? ppid : undefined;
}

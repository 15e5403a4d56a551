/** The shell that has started this command. It tells a script's server step from a step under `timeout`. */
import { programName } from '@reelhost/daemon/processes';

const SHELL = /^(a|ba|da|k|mk|z)?sh\b/;

/** Undefined for any other parent, because such a program may run unrelated steps side by side. */
export function parentShell(): number | undefined {
  const { ppid } = process;
  return SHELL.test(programName(ppid) ?? '') ? ppid : undefined;
}

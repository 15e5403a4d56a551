/** Finds the scripts that a command gives to a shell with `-c`. */
import { basename } from 'node:path';

export const SHELL = /^(?:a|ba|da|fi|k|mk|z)?sh$/;
const OPTION_WITH_VALUE = /^(?:[-+][a-zA-Z]*[oO]|--rcfile|--init-file)$/;

/**
 * The argument in which a watch lists the names that it has filled into other arguments than `file` and `out`. It adds
 * it only if a shell's script has a placeholder for one of those. No placeholder can have this name.
 */
export const WATCHED_NAMES = 'reelhost.names';

export interface InlineScript {
  /** The shell's name, without a folder. */
  readonly shell: string;
  /** The script's index in the command. */
  readonly at: number;
}

/** A shell may come after a wrapper, such as `env` or `docker run`. */
export function inlineScripts(command: readonly string[]): InlineScript[] {
  const scripts: InlineScript[] = [];
  for (let from = 0; from < command.length; from += 1) {
    const shell = basename(command[from] ?? '');
    if (!SHELL.test(shell)) continue;
    const isOperand = (word: string, at: number): boolean =>
      at > from && !/^[-+]/.test(word) && !OPTION_WITH_VALUE.test(command[at - 1] ?? '');
    const at = command.findIndex(isOperand);
    if (at < 0 || !command.slice(from, at).some((word) => /^-[a-zA-Z]*c/.test(word))) continue;
    scripts.push({ shell, at });
    // Skip the word after the script too, which only names it, and often is `sh`.
    from = at + 1;
  }
  return scripts;
}

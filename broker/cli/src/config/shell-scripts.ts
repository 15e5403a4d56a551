/** Finds the tasks whose command puts a file's name into the script of `sh -c`, where the shell reads it as code. */
import { basename } from 'node:path';
import { parseArgument } from '@reelhost/daemon/tasks/command-task';
import { ofFile } from './drop-in-files.js';
import type { TaskConfig } from './work-tables.js';

export const SHELL = /^(?:a|ba|da|k|mk|z)?sh$/;
const OPTION_WITH_VALUE = /^(?:[-+][a-zA-Z]*[oO]|--rcfile|--init-file)$/;

/**
 * Returns a warning for each task that has a file's placeholder inside the script of `sh -c`. Other placeholders cause
 * no warning, because their values may be meant as code.
 */
export function shellScriptWarnings(tasks: readonly TaskConfig[]): { message: string; fix: string }[] {
  return tasks.flatMap(({ name, command, inputs = [], definedIn }) => {
    const shellAt = command.findIndex((word) => SHELL.test(basename(word)));
    if (shellAt < 0) return [];
    const [shell, ...args] = command.slice(shellAt);
    const [script = '', ...scriptArgs] = inlineOperands(args);
    const placeholders = filePlaceholders(script, inputs);
    if (placeholders.length === 0) return [];
    // The shell assigns the first argument after the script to $0, so suggest `sh` as a filler if there is none yet.
    const added = scriptArgs.length === 0 ? ['sh', ...placeholders] : placeholders;
    const first = Math.max(scriptArgs.length, 1);
    const edits = placeholders.map((placeholder, at) => `"$${first + at}" for ${placeholder}`).join(' and ');
    const values = added.map((word) => `"${word}"`).join(', ');
    return {
      message: `task ${name}${ofFile(definedIn)} has ${placeholders.join(' and ')} inside the script of ${shell} -c, so the shell reads a file's name as code`,
      fix: `pass each name as an argument: write ${edits} in the script, and append ${values} to the command`,
    };
  });
}

/** Returns the script and its arguments from a shell's arguments. Returns an empty list if the shell has no `-c`. */
function inlineOperands(args: readonly string[]): string[] {
  const operandAt = args.findIndex((word, at) => !/^[-+]/.test(word) && !OPTION_WITH_VALUE.test(args[at - 1] ?? ''));
  const isInline = args.slice(0, operandAt).some((word) => /^-[a-zA-Z]*c/.test(word));
  return isInline && operandAt >= 0 ? args.slice(operandAt) : [];
}

function filePlaceholders(script: string, inputs: readonly string[]): string[] {
  const placeholders = parseArgument(script).flatMap((part) => {
    if (typeof part === 'string') return [];
    if (part.isPath) return `{${part.name}:path}`;
    return ['file', 'out', ...inputs].includes(part.name) ? `{${part.name}}` : [];
  });
  return [...new Set(placeholders)];
}
